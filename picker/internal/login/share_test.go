package login

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/send"
)

const bcryptTime = 100 * time.Millisecond

// gatewayClient is one connection to the gateway.
type gatewayClient struct {
	send.UnknownCaller
	id int
}

// testLogin describes one call. Zero values stand for the same client and credentials, and a member that works.
type testLogin struct {
	caller         send.Caller
	name, password string
	after, timeout time.Duration
	takes          time.Duration
	failsWith      error
	noDeadline     bool
}

// logInTogether returns the result of each login: the position of the one whose token it has got, or its status code.
func logInTogether(t *testing.T, logins []testLogin) string {
	var sharing Sharing
	var running sync.WaitGroup
	results := make([]string, len(logins))
	for i, l := range logins {
		time.Sleep(l.after + time.Millisecond)
		running.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(l.timeout, time.Minute))
			defer cancel()
			if l.noDeadline {
				ctx = t.Context()
			}
			c := Call{Options: send.Options{Caller: l.caller}, Request: &pb.AuthenticateRequest{Name: l.name, Password: l.password}, Reply: &pb.AuthenticateResponse{}}
			if c.Options.Caller == nil {
				c.Options.Caller = gatewayClient{}
			}
			c.Send = func() error {
				if !send.Sleep(ctx, cmp.Or(l.takes, bcryptTime)) {
					return status.FromContextError(ctx.Err()).Err()
				}
				c.Reply.Token = strconv.Itoa(i)
				return l.failsWith
			}
			if err := sharing.Do(ctx, c); err != nil {
				results[i] = status.Code(err).String()
			} else {
				results[i] = c.Reply.Token
			}
		})
	}
	if running.Wait(); len(sharing.flights) > 0 {
		t.Error("a password is kept after its logins have ended")
	}
	return strings.Join(results, " ")
}

func TestWhichLoginsShareACall(t *testing.T) {
	for name, c := range map[string]struct {
		logins []testLogin
		want   string
	}{
		"equal ones":         {[]testLogin{{}, {}, {}}, "0 0 0"},
		"another password":   {[]testLogin{{}, {password: "guess"}}, "0 1"},
		"another user":       {[]testLogin{{}, {name: "other"}}, "0 1"},
		"another connection": {[]testLogin{{}, {caller: gatewayClient{id: 1}}}, "0 1"},
		"unknown callers":    {[]testLogin{{caller: send.UnknownCaller{}}, {caller: send.UnknownCaller{}}}, "0 1"},
		"after the response": {[]testLogin{{}, {after: bcryptTime}}, "0 1"},
		"a wrong password":   {[]testLogin{{failsWith: rpctypes.ErrGRPCAuthFailed}, {}}, "InvalidArgument InvalidArgument"},
		"the first gives up": {[]testLogin{{timeout: bcryptTime / 2}, {}, {after: bcryptTime}}, "DeadlineExceeded 1 1"},
		"the most patient takes over": {
			[]testLogin{{timeout: bcryptTime / 2}, {timeout: time.Second}, {timeout: time.Hour}, {timeout: time.Second}}, "DeadlineExceeded 2 2 2",
		},
		"etcd times the first out": {[]testLogin{{failsWith: rpctypes.ErrGRPCTimeout}, {}, {noDeadline: true}}, "Unavailable 2 2"},
		"the second gives up":      {[]testLogin{{}, {timeout: bcryptTime / 2}}, "0 DeadlineExceeded"},
		"the first hangs":          {[]testLogin{{takes: time.Hour}, {timeout: 3 * time.Second}}, "DeadlineExceeded 1"},
		"the first is merely slow": {[]testLogin{{takes: 3 * time.Second}, {takes: 3 * time.Second}, {after: hedgeAfter}}, "0 1 0"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := logInTogether(t, c.logins); got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestSteadyLoginsRecoverFromOneThatTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logins := slices.Repeat([]testLogin{{after: 20 * time.Millisecond, timeout: time.Second}}, 500)
		logins[0].takes = time.Hour
		if failed := strings.Count(logInTogether(t, logins), "DeadlineExceeded"); failed > 10 {
			t.Errorf("%d of %d logins have timed out", failed, len(logins))
		}
	})
}

func TestLoginsWithoutADeadlineDoNotTimeOutOneAfterAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		inOutage := testLogin{noDeadline: true, takes: 7 * time.Second, failsWith: rpctypes.ErrGRPCTimeout}
		results := logInTogether(t, append(slices.Repeat([]testLogin{inOutage}, 100), testLogin{}))
		if took := time.Since(began); took > 16*time.Second || !strings.HasSuffix(results, "Unavailable 100") {
			t.Errorf("got %q after %v, want only the login with a deadline to outlast etcd's timeout", results, took)
		}
	})
}
