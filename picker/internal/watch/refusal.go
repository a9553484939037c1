package watch

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/resume"
	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// newToken is how long a member may not know a token yet. clientv3 logs in again for each watch
// stream, and gives a watch up that comes to a member which has not heard of that login.
const newToken = 2 * time.Second

// refusals are since when all watches of a client are refused for their token, in nanoseconds of the
// epoch; 0: they are not.
type refusals struct{ since atomic.Int64 }

// again reports whether a watch that was answered with r is to be opened again.
func (f *refusals) again(now time.Time, r *pb.WatchResponse) bool {
	if !isTokenRefusal(r) {
		if r.GetCreated() {
			f.since.Store(0)
		}
		return false
	}
	f.since.CompareAndSwap(0, now.UnixNano())
	return now.Sub(time.Unix(0, f.since.Load())).Abs() < newToken // the clock may be set
}

func isTokenRefusal(r *pb.WatchResponse) bool {
	return strings.Contains(r.GetCancelReason(), rpctypes.ErrInvalidAuthToken.Error())
}

var (
	errTokenRefused = status.Error(codes.Unavailable, rpctypes.ErrGRPCInvalidAuthToken.Error())
	errTokenRenewed = errors.New("quorumwise: the watch stream needs the new token")
)

// checkToken handles a creation response that refuses the stream's token, which is fixed when the
// stream is opened. It reports whether the response is withheld, or an error that ends the stream.
func (a *attempt) checkToken(r *pb.WatchResponse) (withheld bool, err error) {
	var probing, serving bool
	a.owner.withSession(func(s *resume.Session) { probing, serving = s.Probing(), s.Resumable() && !s.Recreating() })
	switch {
	case probing || a.keepToken.Swap(false):
		return false, nil
	case serving && isTokenRefusal(r):
		a.running.Go(a.renewToken)
		return true, nil
	case a.owner.refused.again(time.Now(), r):
		return false, errTokenRefused
	}
	return false, nil
}

// renewToken moves the watches to a stream with a new token. If they would not survive that, the
// new watch is refused instead, as it is with the official client.
func (a *attempt) renewToken() {
	always := func() bool { return true }
	if compat.LogIn(a.ctx, a.owner.conn) == nil && (a.awaitSafeMove(always) == nil || !a.owner.resumable()) {
		a.stream.End(errTokenRenewed)
		return
	}
	a.keepToken.Store(true)
	a.owner.withSession((*resume.Session).RetryCreate)
}

// rawWatchStream is a watch stream that its caller resumes. It ends if its member does not know a
// new token yet.
type rawWatchStream struct {
	*route.Stream
	refused *refusals
}

// RecvMsg implements grpc.ClientStream.
func (s *rawWatchStream) RecvMsg(m any) error {
	if err := s.Stream.RecvMsg(m); err != nil {
		return err
	}
	if r, ok := m.(*pb.WatchResponse); ok && s.refused.again(time.Now(), r) {
		return s.Fail(errTokenRefused)
	}
	return nil
}
