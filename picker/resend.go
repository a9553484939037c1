package picker

import (
	"errors"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
)

// resendWindow is how long a write that was given up is remembered. clientv3 resends it after 25 ms by default.
const resendWindow = 30 * time.Second

var errGivenUp = errors.New("quorumwise: an interceptor gave up on the write, which is not sent again")

// resendGuard keeps clientv3 from resending a write after the timeout of an interceptor before ours.
// We cannot tell that timeout from the caller's own, which must keep its status code, so it is the
// second attempt that is refused. All attempts of a call have the same reply message.
type resendGuard struct{ replies sync.Map }

var unsettledWrites resendGuard

// begin reports false if an earlier attempt is in flight or was given up. It does so once, because
// clientv3 then continues only with calls that are safe to repeat, such as Grant.
func (g *resendGuard) begin(reply proto.Message) bool {
	_, unsettled := g.replies.LoadOrStore(reply, struct{}{})
	if unsettled {
		g.replies.Delete(reply)
	}
	return !unsettled
}

func (g *resendGuard) end(reply proto.Message, givenUp bool) {
	if givenUp {
		time.AfterFunc(resendWindow, func() { g.replies.Delete(reply) })
	} else {
		g.replies.Delete(reply)
	}
}
