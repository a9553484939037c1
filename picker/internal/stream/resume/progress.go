package resume

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// catchUpInterval is the time between progress requests until a stream has caught up.
	catchUpInterval = 250 * time.Millisecond
	// Members without trusted replies do not say when a watch has caught up, but send its history every
	// 100 ms. So this many ticks without any are taken for the end.
	quietTicksAfterReplay = 4
	// minInterval is the time between the first requests after that.
	minInterval = time.Second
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
	requests, replies int
	lastReply         int64 // Its revision.
	interval          time.Duration

	caughtUp   bool // The recreated watches have had the events that they missed, or their compaction.
	quietTicks int  // Since a watch was last recreated, or had such events.

	awaitsReply bool // Nothing has arrived since the session's own latest request.
	stalled     bool // That has lasted until the next tick.

	isClientsTurn bool
	clientWaits   bool      // The client has had no sufficient reply since its last request.
	clientUnsent  int       // Its requests that wait until the stream is complete.
	clientMissed  bool      // A reply for it was hidden or behind, so the next tick asks again.
	clientReplies int       // Since its last request.
	clientReplied bool      // It has had a reply since the last tick.
	clientActive  time.Time // When it last asked or had a reply.
}

// Tick requests progress if that can tell something new, and returns when to call it again. It takes the
// revision that the member has just shown another stream, or zero.
func (st *Stream) Tick(now time.Time, memberRevision int64) time.Duration {
	p := &st.progress
	p.stalled = p.awaitsReply && p.caughtUp && st.session.Undelivered() == 0 && !st.startsInTheFuture()
	if p.clientMissed {
		p.clientMissed, p.clientUnsent = false, max(p.clientUnsent, 1)
	}
	if !st.isCompleteThrough(memberRevision) {
		st.RequestProgress(now)
	}
	if p.quietTicks++; st.recreating() {
		p.quietTicks = 0
	}
	p.caughtUp = p.caughtUp || p.quietTicks > quietTicksAfterReplay
	st.sendClientProgressRequests()
	if !p.caughtUp {
		return catchUpInterval
	}
	p.interval = min(p.interval+minInterval, maxInterval)
	return p.interval
}

// isCompleteThrough reports whether no reply is due, and one with this revision would advance no watch.
func (st *Stream) isCompleteThrough(revision int64) bool {
	replyIsDue := st.progress.awaitsReply || st.progress.isClientsTurn
	if revision == 0 || replyIsDue || !st.Complete() {
		return false
	}
	for _, sub := range st.active {
		if sub.watch.next <= revision {
			return false
		}
	}
	return true
}

// RetryInterval returns how soon to tick after a progress reply, if that has left the client waiting for another.
func (st *Stream) RetryInterval(r *pb.WatchResponse) (_ time.Duration, retries bool) {
	return catchUpInterval, st.progress.clientMissed && r.GetWatchId() == noWatch
}

// Stalled reports whether the member owes a progress reply, and has sent nothing for a whole tick.
func (st *Stream) Stalled() bool { return st.progress.stalled }

// startsInTheFuture reports whether etcd may be ignoring progress requests because of a watch.
func (st *Stream) startsInTheFuture() bool {
	for _, sub := range st.active {
		if sub.start > max(sub.createdAt, sub.watch.lastEvent, st.progress.lastReply) {
			return true
		}
	}
	return false
}

// RequestProgress asks the member up to which revision the watches are complete, unless its reply
// could not be trusted or could be confused with one for the client.
func (st *Stream) RequestProgress(now time.Time) {
	p := &st.progress
	if p.clientReplied {
		p.clientReplied, p.clientActive = false, now
	}
	if p.takesClientReplies() && now.Sub(p.clientActive) < clientPause {
		return
	}
	if st.peer.isTrusted() && len(st.active) > 0 {
		p.isClientsTurn, p.awaitsReply = p.clientWaits, true
		st.sendProgressRequest()
	}
}

func (st *Stream) requestFirstProgress() {
	if st.peer.isTrusted() && !st.progress.takesClientReplies() {
		st.sendProgressRequest()
	}
}

func (p *progress) takesClientReplies() bool { return p.isClientsTurn && p.clientUnsent == 0 }

func (st *Stream) onClientProgressRequest(now time.Time) {
	p := &st.progress
	p.isClientsTurn, p.clientActive, p.clientReplies = true, now, 0
	p.clientWaits = len(st.session.watches)+len(st.session.pending) > 0 // etcd does not answer on a stream without watches.
	p.clientUnsent++
	if !p.caughtUp {
		st.requestFirstProgress()
	}
	st.sendClientProgressRequests()
}

// sendClientProgressRequests waits until the stream is complete, because clientv3 applies a reply to
// every watch that it knows.
func (st *Stream) sendClientProgressRequests() {
	for p := &st.progress; p.clientUnsent > 0 && st.Complete(); p.clientUnsent-- {
		st.sendProgressRequest()
	}
}

func (st *Stream) sendProgressRequest() {
	st.progress.requests++
	st.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

func (st *Stream) onProgressReply(r *pb.WatchResponse) {
	s, p, revision := st.session, &st.progress, r.GetHeader().GetRevision()
	p.replies++
	if !st.coversAllWatches(revision) {
		if p.takesClientReplies() {
			st.sendProgressRequest()
		}
		return
	}
	if st.peer.isTrusted() || st.Complete() {
		st.advanceAll(revision)
	}
	switch {
	case !p.takesClientReplies():
	case !st.Complete() || revision < s.deliveredRevision:
		p.clientMissed = p.clientWaits
	default:
		behind := st.needsLaterReply(revision)
		p.clientReplies++
		p.clientWaits, p.clientMissed, p.clientReplied, s.deliveredRevision = behind, behind, true, revision
		s.respond(Plain, r)
	}
}

// advanceAll takes in a reply that holds for every watch on the member.
func (st *Stream) advanceAll(revision int64) {
	st.progress.lastReply = revision
	for _, sub := range st.active {
		sub.completeThrough(revision)
	}
	st.progress.caughtUp = st.progress.caughtUp || st.repliedSinceRecreation(revision)
	st.session.reconcileAll()
}

// repliedSinceRecreation reports whether the latest reply shows that no watch will turn out to be compacted.
func (st *Stream) repliedSinceRecreation(revision int64) bool {
	for _, sub := range st.active {
		if sub.resumed && !st.replyFollows(sub, revision) {
			return false
		}
	}
	return !st.recreating()
}

// coversAllWatches reports whether the latest reply holds for every watch. etcd queues progress
// replies and creation responses separately, so a reply can arrive after a watch that it predates.
// It must then leave that watch where it is: clientv3 resumes after the latest reply, so a higher
// revision would skip events, and a lower one would repeat them.
func (st *Stream) coversAllWatches(revision int64) bool {
	for _, sub := range st.active {
		if !st.replyFollows(sub, revision) && revision != sub.watch.next-1 {
			return false
		}
	}
	return true
}

// replyFollows reports whether the latest reply was certainly made after a subscription. The nth
// reply answers the nth request or a later one.
func (st *Stream) replyFollows(sub *subscription, revision int64) bool {
	return st.progress.replies > sub.requestsBefore || revision > sub.createdAt
}
