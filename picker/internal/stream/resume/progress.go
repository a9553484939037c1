package resume

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// catchUpInterval is the time between ticks until a stream has caught up.
	catchUpInterval = 250 * time.Millisecond
	// quietTicksAfterReplay is for members without reliable progress replies, which cannot say when a watch has caught up.
	// etcd sends the history that a watch has missed in batches, every 100 ms. So after this many ticks (1 s) without such
	// events, the stream is assumed to have caught up.
	quietTicksAfterReplay = 4
	// minInterval is the first interval after a stream has caught up, and the step by which the following ones grow.
	minInterval = time.Second
	// maxInterval is the time between progress requests on an established stream. It bounds the age of a resume revision. A
	// request costs etcd about 0.2 ms of CPU, so 1,000 idle clients stay below a tenth of a core.
	maxInterval = 3 * time.Second
	// clientPause is how long the session sends no progress request of its own after one of the client, or after a reply to
	// that.
	clientPause = 3 * time.Second
)

// progress is the state of the progress requests on one stream.
//
// Both the session and the client send them, and only the replies to the client's may reach it. But a reply does not say
// which request it belongs to, and counting does not work, because etcd silently drops requests while a watch is catching
// up. So the two take turns. The client's turn begins with its request, and lasts until it has had a reply and clientPause
// has passed. During that turn, every reply goes to the client.
type progress struct {
	requests, replies int           // How many have been sent and received on this stream, for either party.
	lastReply         int64         // The revision of the latest reply that held for every watch.
	interval          time.Duration // The current time between ticks, once the stream has caught up.

	caughtUp   bool // Each recreated watch has received the events that it had missed, or has been reported as compacted.
	quietTicks int  // The ticks since a watch was last recreated, or last received such events.

	awaitsReply bool // Nothing at all has arrived since the session's latest request.
	stalled     bool // That was still so at the following tick.

	isClientsTurn bool
	clientWaits   bool      // The client has had no sufficient reply since its latest request.
	clientUnsent  int       // How many of its requests are held until the stream is complete.
	clientMissed  bool      // A reply for it could not be passed on or was too old, so the next tick repeats its request.
	clientReplies int       // How many replies there have been for it since its latest request.
	repeatsSoon   bool      // The latest of them was held back, see [progress.deservesQuickRepeat].
	clientReplied bool      // It has had a reply since the previous tick, which does not yet show in clientActive.
	clientActive  time.Time // When it last sent a request or had a reply.
}

// Tick requests progress if a reply could advance a watch, and returns when to call it again. memberRevision is the revision
// in a recent progress reply on another stream of the same connection, or zero.
//
// Ticks are catchUpInterval apart until the stream has caught up. The interval then grows in steps of minInterval, up to
// maxInterval. [Stream.RequestProgress] says when no request is sent, and [progress] which replies reach the client.
func (st *Stream) Tick(now time.Time, memberRevision int64) time.Duration {
	p := &st.progress
	p.stalled = p.awaitsReply && p.caughtUp && st.session.Undelivered() == 0 && !st.startsInTheFuture()
	if p.clientMissed {
		p.clientMissed, p.clientUnsent = false, max(p.clientUnsent, 1)
		st.sendClientProgressRequests() // While it is unsent, the session would add a request, and the client get two replies.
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

// isCompleteThrough reports whether a progress request can be skipped: no reply is outstanding, and every watch is already
// complete through the member's revision.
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

// RetryInterval reports whether a response is a progress reply that has left the client waiting for another. If so, it
// returns how soon to call [Stream.Tick], which repeats the request.
func (st *Stream) RetryInterval(r *pb.WatchResponse) (_ time.Duration, retries bool) {
	retries = st.progress.clientMissed && r.GetWatchId() == noWatch
	if st.progress.repeatsSoon {
		return quickRepeat, retries
	}
	return catchUpInterval, retries
}

// Stalled reports whether the member has sent nothing for a whole tick after a progress request.
func (st *Stream) Stalled() bool { return st.progress.stalled }

// startsInTheFuture reports whether some watch starts at a revision that the member may not have reached. etcd ignores
// progress requests meanwhile, so a missing reply is then no sign of a stall.
func (st *Stream) startsInTheFuture() bool {
	for _, sub := range st.active {
		if sub.start > max(sub.createdAt, sub.watch.lastEvent, st.progress.lastReply) {
			return true
		}
	}
	return false
}

// IsHeldByFutureWatch reports whether only a watch at a future revision keeps progress replies from advancing the quiet
// watches. A member whose replies are unreliable gets no request at all.
func (st *Stream) IsHeldByFutureWatch() bool { return st.peer.isTrusted() && st.startsInTheFuture() }

// RequestProgress asks the member through which revision the watches are complete. It does nothing if the reply would be
// unreliable, or could be confused with one for the client. An application's request can still get an additional response,
// and waits about 2 s after a failover with etcd before 3.4.31 or 3.5.13.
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

// RequestLastProgress is like [Stream.RequestProgress], for a stream that is about to end. The function that it returns reports
// whether a reply is still to come: some request had none at this call, and none has arrived since.
func (st *Stream) RequestLastProgress(now time.Time) (isReplyDue func() bool) {
	st.RequestProgress(now)
	before := st.progress
	return func() bool { return before.requests > before.replies && st.progress.replies == before.replies }
}

// requestFirstProgress sends a request without waiting for a tick, so that a new stream is shown to have caught up as soon
// as possible.
func (st *Stream) requestFirstProgress() {
	if st.peer.isTrusted() && !st.progress.takesClientReplies() {
		st.sendProgressRequest()
	}
}

// takesClientReplies reports whether it is the client's turn and all its requests have been sent, so that replies go to the
// client.
func (p *progress) takesClientReplies() bool { return p.isClientsTurn && p.clientUnsent == 0 }

// onClientProgressRequest begins the client's turn, and sends its request as soon as the stream is complete.
func (st *Stream) onClientProgressRequest(now time.Time) {
	p := &st.progress
	p.isClientsTurn, p.clientActive, p.clientReplies = true, now, 0
	p.clientWaits = len(st.session.watches)+len(st.session.pending) > 0 // etcd does not reply on a stream without watches.
	p.clientUnsent++
	if !p.caughtUp {
		st.requestFirstProgress()
	}
	st.sendClientProgressRequests()
}

// sendClientProgressRequests sends the client's held requests if the stream is complete. Before that, a reply would not hold
// for all watches, but clientv3 applies it to all.
func (st *Stream) sendClientProgressRequests() {
	for p := &st.progress; p.clientUnsent > 0 && st.Complete(); p.clientUnsent-- {
		st.sendProgressRequest()
	}
}

func (st *Stream) sendProgressRequest() {
	st.progress.requests++
	st.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

// onProgressReply advances the watches to the revision of a reply. In the client's turn it also passes the reply on, unless
// that would take the client back to an older revision, or notbefore.go has a reason to hold it back.
func (st *Stream) onProgressReply(r *pb.WatchResponse) {
	s, p, revision := st.session, &st.progress, r.GetHeader().GetRevision()
	p.replies++
	followsHeldReply := p.repeatsSoon
	p.repeatsSoon = false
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
		p.clientWaits, p.clientMissed = behind, behind
		p.repeatsSoon = behind && p.deservesQuickRepeat(followsHeldReply)
		if p.repeatsSoon || behind && st.repeatsNotification(revision) {
			return
		}
		p.clientReplied, s.deliveredRevision = true, revision
		for _, sub := range st.active {
			sub.watch.lastNotified = revision
		}
		s.respond(Plain, r)
	}
}

// advanceAll records that every watch that the member has is complete through a revision.
func (st *Stream) advanceAll(revision int64) {
	st.progress.lastReply = revision
	for _, sub := range st.active {
		sub.completeThrough(revision)
	}
	st.progress.caughtUp = st.progress.caughtUp || st.repliedSinceRecreation(revision)
	st.session.reconcileAll()
}

// repliedSinceRecreation reports whether the latest reply was made after all watches were recreated. etcd replies only when
// every watch has caught up, so none of them can still turn out to be compacted.
func (st *Stream) repliedSinceRecreation(revision int64) bool {
	for _, sub := range st.active {
		if sub.resumed && !st.replyFollows(sub, revision) {
			return false
		}
	}
	return !st.recreating()
}

// coversAllWatches reports whether the latest reply holds for every watch.
//
// etcd queues progress replies and creation responses separately, so a reply can arrive after the creation of a watch that
// it knows nothing about. clientv3 would still resume that watch after the reply's revision: a higher one would skip events,
// and a lower one would repeat them. So such a reply counts only if it names exactly the revision through which that watch
// is complete.
func (st *Stream) coversAllWatches(revision int64) bool {
	for _, sub := range st.active {
		if !st.replyFollows(sub, revision) && revision != sub.watch.next-1 {
			return false
		}
	}
	return true
}

// replyFollows reports whether the member has certainly made the latest reply after it created a subscription. Requests can
// be dropped but not reordered, so the nth reply belongs to the nth request or a later one.
func (st *Stream) replyFollows(sub *subscription, revision int64) bool {
	return st.progress.replies > sub.requestsBefore || revision > sub.createdAt
}
