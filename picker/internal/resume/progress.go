package resume

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// MinInterval is the time between the first progress requests of a stream, whose watches may
	// still be catching up.
	MinInterval = time.Second
	// maxInterval is the time between later ones. A request costs etcd about 0.2 ms of CPU, so
	// 1,000 idle clients stay below a tenth of a core.
	maxInterval = 3 * time.Second
	// clientPause is how long we send no progress request after one of the client, or a reply to it.
	clientPause = 3 * time.Second
)

// progress is the state of progress requests on one stream. A reply does not say which request it
// answers, and etcd silently drops requests while a watch is catching up. So the client and the
// session take turns: from a request of the client until it has had a reply and a pause has passed,
// every reply is the client's.
type progress struct {
	trusted           bool // The member's replies never overtake events.
	requests, replies int

	interval time.Duration

	catchingUp bool // The stream was reopened, and a reply could still overtake the events that it missed.
	replayed   bool // A watch was recreated, or has had such events, since the last tick.

	clientsTurn   bool
	clientWaits   bool      // The client has had no reply since its last request.
	clientUnsent  int       // Its requests that wait while the stream is catching up.
	clientReplied bool      // It has had a reply since the last tick.
	clientActive  time.Time // When it last asked or had a reply.
}

// successor returns the state for the next stream, which repeats an unanswered request of the client.
func (p progress) successor() progress {
	if !p.clientWaits {
		return progress{catchingUp: true}
	}
	return progress{catchingUp: true, clientsTurn: true, clientWaits: true, clientUnsent: 1, clientActive: p.clientActive}
}

// Tick requests progress if possible, and returns when to call it again.
func (s *Session) Tick(now time.Time) time.Duration {
	s.RequestProgress(now)
	p := &s.stream.progress
	if p.catchingUp {
		s.awaitEndOfReplay()
		return MinInterval
	}
	p.interval = min(p.interval+MinInterval, maxInterval)
	return p.interval
}

// awaitEndOfReplay is for members whose replies are not trusted. They do not say when a watch has caught
// up, but send its history every 100 ms, so a whole tick without any is taken for the end.
func (s *Session) awaitEndOfReplay() {
	p := &s.stream.progress
	p.catchingUp, p.replayed = p.replayed || s.Recreating(), false
	s.sendClientProgressRequests()
}

// RequestProgress asks the member up to which revision the watches are complete, unless its reply
// could not be trusted or could be confused with one for the client.
func (s *Session) RequestProgress(now time.Time) {
	p := &s.stream.progress
	if p.clientReplied {
		p.clientReplied, p.clientActive = false, now
	}
	if p.clientsTurn && now.Sub(p.clientActive) < clientPause {
		return
	}
	if p.trusted && len(s.stream.active) > 0 {
		p.clientsTurn = p.clientWaits
		s.sendProgressRequest()
	}
}

func (s *Session) onClientProgressRequest(now time.Time) {
	p := &s.stream.progress
	p.clientsTurn, p.clientActive = true, now
	p.clientWaits = len(s.watches)+len(s.stream.queue) > 0 // etcd does not answer on a stream without watches.
	p.clientUnsent++
	s.sendClientProgressRequests()
}

// sendClientProgressRequests waits until all watches have caught up, because clientv3 applies a
// reply to every watch that it knows.
func (s *Session) sendClientProgressRequests() {
	if s.stream.progress.catchingUp {
		return
	}
	for p := &s.stream.progress; p.clientUnsent > 0; p.clientUnsent-- {
		s.sendProgressRequest()
	}
}

func (s *Session) sendProgressRequest() {
	s.stream.progress.requests++
	s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

func (s *Session) onProgressReply(revision int64) Verdict {
	p := &s.stream.progress
	p.replies++
	if !s.coversAllWatches(revision) {
		if p.clientsTurn {
			s.sendProgressRequest()
		}
		return Hide
	}
	for _, w := range s.stream.active {
		w.completeThrough(revision)
	}
	if !p.clientsTurn {
		return Hide
	}
	p.clientWaits, p.clientReplied = false, true
	return Deliver
}

// coversAllWatches reports whether the latest reply holds for every watch. etcd queues progress
// replies and creation responses separately, so a reply can arrive after a watch that it predates.
func (s *Session) coversAllWatches(revision int64) bool {
	for _, w := range s.stream.active {
		// The nth reply answers the nth request or a later one.
		madeLater := s.stream.progress.replies > w.requestsBefore || revision > w.createdAt
		if !madeLater && revision >= w.next {
			return false
		}
	}
	return true
}
