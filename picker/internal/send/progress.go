package send

import (
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// ProgressLifetime is how long after its request the progress reply on one stream stands for the others on its connection.
const ProgressLifetime = time.Second

// progressSharing passes the progress replies of a watch stream to its connection.
type progressSharing struct {
	requested atomic.Pointer[time.Time] // Of the first progress request since the stream was last read.
}

func (p *progressSharing) onRead() { p.requested.Store(nil) }

func (p *progressSharing) onRequest(r *pb.WatchRequest) {
	if r.GetProgressRequest() != nil {
		p.requested.CompareAndSwap(nil, new(time.Now()))
	}
}

// onResponse shares a reply only if the receiver has waited for it since before its request. Any other may have
// queued behind the events of a slow reader, for any length of time.
func (p *progressSharing) onResponse(c *inflight.Call, r *pb.WatchResponse) {
	requested := p.requested.Load()
	if requested == nil || r.GetWatchId() >= 0 || r.GetCreated() {
		return
	}
	if conn, _ := c.LatestSend(); conn != nil {
		conn.Progress.Store(&inflight.Progress{Requested: *requested, Revision: r.GetHeader().GetRevision()})
	}
}

// sharedProgress returns the revision in a recent reply on the connection, which may be nil, or else zero.
func sharedProgress(now time.Time, conn *inflight.Conn) int64 {
	if conn != nil {
		if seen := conn.Progress.Load(); seen != nil && now.Sub(seen.Requested) < ProgressLifetime {
			return seen.Revision
		}
	}
	return 0
}
