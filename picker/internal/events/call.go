package events

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

const (
	// MinWait is how long a call must have taken to count as one that has waited. It is two deadlines of a quorum check.
	MinWait = 200 * time.Millisecond
	// deadlineSlack is how long before its deadline the end of a call is put down to that. A client of the gateway cancels
	// its call at its own deadline, which is earlier than ours by the way between us.
	deadlineSlack = 50 * time.Millisecond
	// minTimeout is the shortest wait after which a timeout is put down to the cluster or the network. It is that of a
	// deadline of 100 ms at a client of the gateway. With less, the caller has given up at once.
	minTimeout = 80 * time.Millisecond
)

// Call is a unary call that has returned.
type Call struct {
	Context context.Context // That of the caller.
	Kind    incident.Kind
	Method  string
	Latest  *inflight.Call // Its last attempt, or nil if it has had none.
	Took    time.Duration
	Err     error

	ForGateway bool
	// IsRetriedByClientv3 is set if clientv3 makes the call again, so that the application does not see this error.
	IsRetriedByClientv3 bool
	// HasLostItsLease is set for a lock call whose key was deleted while it waited.
	HasLostItsLease bool
}

// KindOf returns the kind of a unary request.
func KindOf(r rpc.Request) incident.Kind {
	switch r.Kind {
	case rpc.Read:
		return incident.Read
	case rpc.Write:
		return incident.Write
	case rpc.Login:
		return incident.Login
	}
	return incident.OtherCall
}

// Note reports the call if it has waited, or has failed for another reason than its own request.
func (c Call) Note() { c.Prepare()() }

// Prepare is like [Call.Note], but leaves the report to the returned function. The caller's context may have ended by then.
func (c Call) Prepare() (note func()) {
	e := c.event()
	if e.Action == "" {
		return func() {}
	}
	e.Kind = c.Kind
	e.Took = c.Took
	e.Endpoint = c.Latest.Endpoint()
	if c.IsRetriedByClientv3 {
		e.Weight = incident.Routine
	}
	if c.ForGateway {
		e.Client, e.UserAgent = clientOf(c.Context)
	}
	return func() { c.Latest.Incidents().Note(e, methodAttr(c.Method), endpointAttr(c.Latest)) }
}

func (c Call) event() incident.Event {
	switch {
	case c.Err == nil && c.Took >= MinWait && c.Kind != incident.OtherCall:
		return incident.Event{Action: incident.Waited}
	case c.Err == nil, isClientClosed(c.Err):
		return incident.Event{}
	case c.HasLostItsLease:
		return incident.Event{Action: incident.Failed, Reason: leaselog.Expired}
	}
	e := c.failure()
	e.OutcomeUnknown = c.Kind == incident.Write && rpc.OutcomeUnknown(c.Err)
	return e
}

func (c Call) failure() incident.Event {
	if own, isOurs := endedByUs(c.Latest, c.Err); isOurs && c.Context.Err() == nil {
		return own
	}
	if refusal, isForState := refusedForState(c.Err); isForState {
		return refusal
	}
	wasSent := c.Latest != nil && c.Latest.WasSent()
	switch reason := reasonOf(c.Err); {
	case isRefusal(c.Err):
		return incident.Event{}
	case isAtDeadline(c.Context):
		return incident.Event{Action: incident.Failed, Reason: Deadline, Weight: c.weightOfTimeout()}
	case c.Context.Err() != nil:
		return incident.Event{Action: incident.Failed, Reason: Canceled}
	case !wasSent && (reason == NoLeader || reason == Timeout): // The gate for writes gives these in place of a member.
		return incident.Event{Action: incident.Ended, Reason: reason, Weight: incident.Serious}
	case status.Code(c.Err) == codes.Unavailable:
		return incident.Event{Action: incident.Failed, Reason: reason, Weight: incident.Serious}
	case rpc.EndsLikeAContext(c.Err):
		return incident.Event{Action: incident.Failed, Reason: reason, Weight: c.weightOfTimeout()}
	}
	return incident.Event{}
}

// weightOfTimeout leaves out the calls that can take any time in a healthy cluster, such as a defragmentation.
func (c Call) weightOfTimeout() incident.Weight {
	if c.Kind == incident.OtherCall || c.Took < minTimeout {
		return incident.Incidental
	}
	return incident.Serious
}

// isRefusal reports whether etcd has answered the call. It gives some of its timeouts the code Unknown.
func isRefusal(err error) bool {
	code := status.Code(err)
	mayBeTimeout := code == codes.Unavailable || code == codes.Unknown || rpc.EndsLikeAContext(err)
	return !mayBeTimeout || rpctypes.Error(err) == rpctypes.ErrUnhealthy // That one refuses a change of the members.
}

func isAtDeadline(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return hasDeadline && time.Until(deadline) < deadlineSlack
}

// Repetition reports that an attempt, which has ended with err or succeeded, is followed by another. how says where and
// when. A read counts once, however often it is repeated.
func Repetition(attempt *inflight.Call, method string, err error, how string, isFirst bool) {
	log := attempt.Incidents()
	if log.LogsDebug() {
		why := "its response has an old raft term"
		if err != nil {
			why = describe(attempt, err)
		}
		log.Debug("a call is sent again", methodAttr(method), endpointAttr(attempt), slog.String("reason", why), slog.String("how", how))
	}
	if isFirst && attempt.WasSent() && attempt.Kind == rpc.Read {
		log.Note(incident.Event{Action: incident.Repeated, Kind: incident.Read}, methodAttr(method))
	}
}

// methodAttr is bounded, because a client of the gateway can send any name.
func methodAttr(method string) slog.Attr { return slog.String("method", fmt.Sprintf("%.100s", method)) }

// endpointAttr is empty if no member was chosen for the attempt.
func endpointAttr(attempt *inflight.Call) slog.Attr {
	return slog.String("endpoint", attempt.Endpoint())
}

// clientOf identifies the gateway's client by the context of its call, which derives from that of a gRPC handler.
func clientOf(ctx context.Context) (address, userAgent string) {
	if client, isKnown := peer.FromContext(ctx); isKnown && client.Addr != nil {
		address = client.Addr.String()
	}
	return address, strings.Join(metadata.ValueFromIncomingContext(ctx, "user-agent"), " ")
}
