package conns

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/prober"
)

// ExtendToken keeps the library's simple token from expiring at the members to which a keepalive stream may have to move.
// Package tokenrefresh does that for the clients of the gateway. current is the token that clientv3 adds to every call.
//
// A member extends a simple token only when it sees it, and the leader gets all renewals. So a new leader would refuse the
// stream, and after the loss of the old one all clients would log in at once. The leader needs a read too, because its
// stream has an older token if clientv3 has logged in since.
func (set *Set) ExtendToken(current string, snapshot *prober.Snapshot, wake *schedule.Schedule) {
	if _, isSimple := token.ParseSimple(current); !isSimple || !slices.ContainsFunc(set.slots, (*slot).hasKeepaliveStream) {
		set.tokenExtended = time.Time{}
		return
	}
	if set.tokenExtended.IsZero() {
		set.tokenExtended = wake.Now // clientv3 has just logged in for the stream.
	}
	if wake.WakeIfPending(set.tokenExtended.Add(token.RefreshInterval)) {
		return
	}
	set.tokenExtended = wake.Now
	wake.WakeIfPending(wake.Now.Add(token.RefreshInterval))
	for _, s := range set.slots {
		isUsable := s.isWorking(set.adoption.cluster) && s.health(snapshot).State == prober.Healthy
		if isUsable && !s.hasRefused(current) {
			set.startExtendingToken(s, current)
		}
	}
}

func (s *slot) hasKeepaliveStream() bool { return s.conn.Count(rpc.Keepalive) > 0 }

// hasRefused keeps a token from being sent again to a member that has restarted, and would log a warning each time.
func (s *slot) hasRefused(value string) bool {
	refused := s.refusedToken.Load()
	return refused != nil && *refused == value
}

// startExtendingToken makes a serializable read, which extends the token even if it is denied.
func (set *Set) startExtendingToken(s *slot, value string) {
	ready := s.state.Picker
	set.background.Go(func() {
		ctx, cancel := context.WithTimeout(set.lifetime, token.RefreshInterval)
		defer cancel()
		read := rpc.QuorumRead()
		read.Serializable = true
		callDirectly(ready, func(conn grpc.ClientConnInterface) {
			if _, err := pb.NewKVClient(conn).Range(ctx, read); err != nil && token.FaultOf(err.Error()) == token.Unknown {
				s.refusedToken.Store(&value)
			}
		})
	})
}
