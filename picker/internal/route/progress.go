package route

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// progressLifetime is how long after its request the progress reply on one stream stands for the others on its connection.
const progressLifetime = time.Second

// noteRequest records the first progress request since the stream was last read.
func (s *Stream) noteRequest(r *pb.WatchRequest) {
	if r.GetProgressRequest() != nil {
		s.progressRequested.CompareAndSwap(nil, new(time.Now()))
	}
}

// observeProgress shares a reply only if the receiver has waited for it since before its request. Any other may have
// queued behind the events of a slow reader, for any length of time.
func (s *Stream) observeProgress(r *pb.WatchResponse) {
	requested := s.progressRequested.Load()
	if requested == nil || r.GetWatchId() >= 0 || r.GetCreated() {
		return
	}
	if conn, _ := s.call.latestSend(); conn != nil {
		conn.progress.Store(&sighting{revision: r.GetHeader().GetRevision(), at: *requested})
	}
}

// MemberRevision returns the revision in a recent progress reply on the stream's connection, or zero.
func (s *Stream) MemberRevision(now time.Time) int64 {
	if conn, _ := s.call.latestSend(); conn != nil {
		if seen := conn.progress.Load(); seen != nil && now.Sub(seen.at) < progressLifetime {
			return seen.revision
		}
	}
	return 0
}
