package reopen

import (
	"context"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// fakeMember is one of three.
type fakeMember struct{ inOutage, hasCheckInterval bool }

func (fakeMember) Refused(earlier inflight.Refusers) (inflight.Refusers, bool) {
	return append(earlier, &inflight.Conn{}), len(earlier) < 2
}
func (m fakeMember) SeesOutage() bool           { return m.inOutage }
func (m fakeMember) SeesQuorumAtInterval() bool { return m.hasCheckInterval && !m.inOutage }
func (fakeMember) SpansElection() bool          { return false }

type fakeCaller struct {
	send.UnknownCaller
	newest string
}

func (c fakeCaller) NewestToken(string) string { return c.newest }

func plannerOf(kind Kind, caller send.Caller) *Planner {
	return &Planner{Client: NewClient(token.With(context.Background(), "own"), kind, nil, send.Options{Caller: caller})}
}

// history counts the attempts of a stream that meets the same failure again and again, 500 ms apart.
type history struct {
	attempts, logins, borrowed int
	last                       Step
}

const endless = 100

func failUntilTheEnd(p *Planner, f Failure) (h history) {
	now := time.Now()
	plan := First(now)
	if f.Standing != Unanswered {
		plan = p.Begin(now, Plan{})
	}
	for h.attempts < endless {
		if h.attempts++; token.Of(plan.Context(p.ctx)) != "own" {
			h.borrowed++
		}
		now = now.Add(500 * time.Millisecond)
		switch h.last, plan = p.After(now, plan, f); {
		case h.last == LogIn:
			h.logins++
			plan.NoteLogin(now)
		case !h.last.Retries():
			return h
		}
		plan = p.Begin(now, plan)
	}
	return h
}

func TestWhatFollowsAFailure(t *testing.T) {
	var library send.Caller
	gateway, afterLogin := fakeCaller{newest: "own"}, fakeCaller{newest: "newer"}
	healthy, outage := fakeMember{}, fakeMember{inOutage: true}
	broken, denied := status.Error(codes.Unavailable, "reset"), Rejection(rpctypes.ErrGRPCPermissionDenied.Error())
	unknown, outdated, noLeader := rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCAuthOldRevision, rpctypes.ErrGRPCNoLeader
	learner := rpctypes.ErrGRPCNotSupportedForLearner
	oldLearner := status.Error(codes.Unavailable, rpctypes.ErrorDesc(learner))
	for name, tt := range map[string]struct {
		caller  send.Caller
		failure Failure
		want    history
	}{
		"a broken connection":                   {gateway, Failure{broken, Allowed, healthy}, history{endless, 0, 0, RetryLater}},
		"no member":                             {gateway, Failure{inflight.ErrNoMember, Allowed, outage}, history{1, 0, 0, GiveUp}},
		"no leader for a new stream":            {library, Failure{noLeader, Unanswered, healthy}, history{3, 0, 0, GiveUp}},
		"no leader anywhere":                    {library, Failure{noLeader, Unanswered, outage}, history{1, 0, 0, GiveUp}},
		"no leader in a move":                   {library, Failure{noLeader, Allowed, outage}, history{6, 0, 0, GiveUp}},
		"no leader for long":                    {library, Failure{noLeader, Allowed, healthy}, history{6, 0, 0, GiveUp}},
		"the same with a check interval":        {library, Failure{noLeader, Allowed, fakeMember{hasCheckInterval: true}}, history{8, 0, 0, GiveUp}},
		"a learner for a new stream":            {library, Failure{learner, Unanswered, healthy}, history{3, 0, 0, GiveUp}},
		"a learner in a move":                   {library, Failure{learner, Allowed, healthy}, history{1, 0, 0, GiveUp}},
		"a learner of etcd 3.5":                 {gateway, Failure{oldLearner, Unanswered, healthy}, history{endless, 0, 0, RetryLater}},
		"an old term":                           {gateway, Failure{ErrOldTerm, Unanswered, healthy}, history{3, 0, 0, GiveUp}},
		"an unknown token":                      {gateway, Failure{unknown, Allowed, healthy}, history{3, 0, 0, AwaitLogin}},
		"an unknown token after a login":        {afterLogin, Failure{unknown, Allowed, healthy}, history{6, 0, 3, AwaitLogin}},
		"an outdated token after a login":       {afterLogin, Failure{outdated, Allowed, healthy}, history{2, 0, 1, AwaitLogin}},
		"a new stream borrows no token":         {afterLogin, Failure{unknown, Unanswered, healthy}, history{3, 0, 0, TellClient}},
		"a new request borrows no token":        {afterLogin, Failure{unknown, Answered, healthy}, history{3, 0, 0, TellClient}},
		"a lost permission borrows no token":    {afterLogin, Failure{denied, Allowed, healthy}, history{1, 0, 0, GiveUp}},
		"the library's outdated token":          {library, Failure{outdated, Allowed, healthy}, history{2, 1, 0, GiveUp}},
		"the library's unknown token":           {library, Failure{unknown, Allowed, healthy}, history{7, 4, 0, GiveUp}},
		"the library's lost permission":         {library, Failure{denied, Allowed, healthy}, history{2, 1, 0, GiveUp}},
		"no reason after the library's login":   {library, Failure{ErrUnexplained, Unanswered, healthy}, history{3, 0, 0, GiveUp}},
		"no reason in the library's move":       {library, Failure{ErrUnexplained, Allowed, healthy}, history{4, 1, 0, GiveUp}},
		"no reason for a new stream, no quorum": {gateway, Failure{ErrUnexplained, Unanswered, outage}, history{1, 0, 0, GiveUp}},
		"no reason in a move, no quorum":        {gateway, Failure{ErrUnexplained, Allowed, outage}, history{endless, 0, 0, RetryLater}},
	} {
		for _, kind := range []Kind{Watch, Observe, Lock} {
			if got := failUntilTheEnd(plannerOf(kind, tt.caller), tt.failure); got != tt.want {
				t.Errorf("%s, kind %d: got %+v, want %+v", name, kind, got, tt.want)
			}
		}
	}
}

// loneMember is the only one that is connected.
type loneMember struct{ fakeMember }

func (loneMember) Refused(earlier inflight.Refusers) (inflight.Refusers, bool) { return earlier, false }

func TestNewStreamWaitsASecondForAMemberThatIsNoLearner(t *testing.T) {
	for _, kind := range []Kind{Watch, Renewals, Observe, Lock} {
		got := failUntilTheEnd(plannerOf(kind, nil), Failure{rpctypes.ErrGRPCNotSupportedForLearner, Unanswered, loneMember{}})
		if want := (history{attempts: 3, last: GiveUp}); got != want {
			t.Errorf("kind %d: got %+v, want %+v", kind, got, want)
		}
	}
}

func TestLibraryOffersOnlyTheTokenOfANewKeepaliveStreamToEachMember(t *testing.T) {
	for standing, want := range map[Standing]history{Unanswered: {attempts: 3, last: GiveUp}, Answered: {attempts: 1, last: TellClient}} {
		got := failUntilTheEnd(plannerOf(Renewals, nil), Failure{rpctypes.ErrGRPCInvalidAuthToken, standing, fakeMember{}})
		if got != want {
			t.Errorf("standing %d: got %+v, want %+v", standing, got, want)
		}
	}
}

// callerWithPassword is a client of the gateway whose latest login has succeeded.
type callerWithPassword struct{ send.UnknownCaller }

func (callerWithPassword) CanLogIn() bool { return true }

func TestWhenTheGatewayOffersARejectedTokenToAnotherMember(t *testing.T) {
	const jwt, simple = "header.claims.signature", "prefix.7"
	other := context.Background()
	clientv3 := metadata.AppendToOutgoingContext(other, rpctypes.MetadataClientAPIVersionKey, "3.7")
	for name, tt := range map[string]struct {
		kind        Kind
		ctx         context.Context
		wasAccepted bool
		want        Step
	}{
		"an expired JWT of clientv3":             {Renewals, token.With(clientv3, jwt), true, TellClient},
		"an expired JWT of another client":       {Renewals, token.With(other, jwt), true, TellClient},
		"a revoked simple token of clientv3":     {Renewals, token.With(clientv3, simple), true, TellClient},
		"a simple token of another client":       {Renewals, token.With(other, simple), true, RetryNow},
		"a simple token at a restarted member":   {Renewals, token.With(clientv3, simple), false, RetryNow},
		"a JWT at a member that has another key": {Renewals, token.With(clientv3, jwt), false, RetryNow},
		"a watch, which can wait":                {Watch, token.With(clientv3, jwt), true, RetryNow},
	} {
		planner := Planner{Client: NewClient(tt.ctx, tt.kind, nil, send.Options{Caller: callerWithPassword{}})}
		var failed Plan
		if tt.wasAccepted {
			failed.NoteAccepted()
		}
		if got, _ := planner.After(time.Now(), failed, Failure{rpctypes.ErrGRPCInvalidAuthToken, Answered, fakeMember{}}); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
