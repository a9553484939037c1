package send

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// resendWindow is how long a write that was given up is remembered. clientv3 resends it after 25 ms by default.
const resendWindow = 30 * time.Second

var errGivenUp = events.Because(events.NotResent, "quorumwise: an interceptor gave up on the write, which is not sent again")

// writeID is equal for all attempts of one call. Generated clients allocate a new reply for each call.
type writeID struct {
	request uintptr       // Only its address is kept, because a request can be large.
	reply   proto.Message // It is empty after a failure. Keeping it keeps its address from being used again.
}

// writeIDOf reports false for the encoded messages of the gateway, which clientv3 does not send.
func writeIDOf(request, reply any) (writeID, bool) {
	address := reflect.ValueOf(request)
	message, isMessage := reply.(proto.Message)
	if !isMessage || address.Kind() != reflect.Pointer {
		return writeID{}, false
	}
	return writeID{request: address.Pointer(), reply: message}, true
}

// resendGuard keeps clientv3 from resending a write after the timeout of an interceptor before ours.
// We cannot tell that timeout from the caller's own, which must keep its status code, so it is the
// second attempt that is refused. The write is remembered for resendWindow.
type resendGuard struct {
	mu     sync.Mutex
	writes map[writeID]struct{} // A sync.Map would allocate for each write.
}

var unsettledWrites = resendGuard{writes: map[writeID]struct{}{}}

// WithoutResend makes a call that we answer ourselves, and guards it like a write. If one of the application's
// interceptors times it out, clientv3 would resend it, so that second attempt is refused here.
func WithoutResend(request, reply any, call func() error) error {
	id, identified := writeIDOf(request, reply)
	if !identified {
		return call()
	}
	if !unsettledWrites.begin(id) {
		return refuseResend(incident.Lock)
	}
	err := call()
	unsettledWrites.end(id, rpc.EndsLikeAContext(err) && !errors.Is(err, ErrClientClosed))
	return err
}

// refuseResend returns the error for a second attempt. No policy has seen that attempt, so it is counted but not logged. The
// first one has been reported with its unknown outcome.
func refuseResend(kind incident.Kind) error {
	events.Call{Context: context.Background(), Kind: kind, Err: errGivenUp}.Note()
	return unanswered{errGivenUp}
}

// begin reports false if an earlier attempt is in flight or was given up. A third attempt is let
// through: after the refusal, clientv3 makes one only for calls that are safe to repeat, such as Grant.
func (g *resendGuard) begin(id writeID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, unsettled := g.writes[id]; unsettled {
		delete(g.writes, id)
		return false
	}
	g.writes[id] = struct{}{}
	return true
}

func (g *resendGuard) end(id writeID, givenUp bool) {
	if givenUp {
		time.AfterFunc(resendWindow, func() { g.forget(id) })
	} else {
		g.forget(id)
	}
}

func (g *resendGuard) forget(id writeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.writes, id)
}
