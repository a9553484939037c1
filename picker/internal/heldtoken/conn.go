package heldtoken

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

const (
	// overdueAfter is how long a call waits before its token is suspected. Reads have left a partitioned follower by then.
	overdueAfter = 500 * time.Millisecond
	// probePause limits the probes of an overloaded member, where calls become overdue all the time.
	probePause = 100 * time.Millisecond
	// maxRejectedWriteAge is less than a restore, its election and the probes take together. A connection to a proxy can
	// outlast a restore, so an older write may have reached a member of the old cluster.
	maxRejectedWriteAge = 2 * time.Second
	// maxHeldTokens bounds the memory for made-up tokens. Forgetting a held one only costs more probes.
	maxHeldTokens = 16384
)

var (
	errHeld      = events.Because(events.HeldToken, "quorumwise: the member waits for the raft index in the auth token, as after a restore: log in again")
	errOtherConn = status.Error(codes.Unavailable, "quorumwise: the probed connection has ended")
)

// Conn knows which tokens the member on one connection holds. It is safe for concurrent use.
type Conn struct {
	detector    *Detector
	direct      Direct
	freeStreams FreeStreams

	// Only the goroutine of probeSuspects uses these two.
	probeTime        time.Duration // How long the latest answer to a probe took.
	seriesHasStalled bool          // The member has answered a control, but not the series that followed. That shows an unknown limit of streams.

	mu       sync.Mutex // Guards the following.
	held     map[string]bool
	suspects suspects // They wait for the next probe.
	probing  bool     // The goroutine of probeSuspects is running.
}

// suspects are the tokens that a member may hold, with the calls that wait with each.
type suspects map[token.Simple][]*inflight.Wait

// BeforeCall has to see every call just before it is sent on the connection. It returns the token to send in place of the
// call's own, or "". The receiver may be nil.
func (c *Conn) BeforeCall(ctx context.Context) (substitute string, _ error) {
	if c == nil {
		return "", nil
	}
	if p, isProbe := ctx.Value(probeKey{}).(probe); isProbe {
		if p.of != c {
			return "", errOtherConn
		}
		return p.token, nil
	}
	current, previous := c.detector.own.OfCall(ctx)
	if current != "" && c.isHeld(current) {
		c.detector.own.OnRejection()
		call, _ := inflight.CallOf(ctx)
		call.Incidents().Debug("a call gets an invalid token in place of one that its member would hold, so that etcd rejects it at once")
		return voidToken, nil
	}
	// etcd ignores the token of a login.
	if call, tracked := inflight.CallOf(ctx); tracked && call.Kind != rpc.Login {
		if suspect, isSimple := suspectOf(call, current, previous); isSimple {
			call.AwaitResponse(overdueAfter, func(w *inflight.Wait) { c.suspect(suspect, w) })
		}
	}
	return "", nil
}

// suspectOf returns the token to blame if a call gets no response. Just after a login, the call may still carry the previous
// token. That one is blamed if the index has gone back, unless a mistake would fail a write.
func suspectOf(call *inflight.Call, current, previous string) (_ token.Simple, isSimple bool) {
	suspect, isSimple := token.ParseSimple(current)
	if older, _ := token.ParseSimple(previous); older.Index > suspect.Index && !call.Mutates() {
		return older, true
	}
	return suspect, isSimple
}

func (c *Conn) isHeld(value string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held[value]
}

// suspect has the member probed for a token. w is the call that waits with it, or nil.
func (c *Conn) suspect(t token.Simple, w *inflight.Wait) {
	c.mu.Lock()
	isKnown, wasProbing := c.held[t.Value], c.probing
	if !isKnown {
		c.addSuspectLocked(t, w)
	}
	c.mu.Unlock()
	switch {
	case isKnown:
		c.end(w)
	case !wasProbing:
		c.detector.start(c.probeSuspects)
	}
}

func (c *Conn) addSuspectLocked(t token.Simple, w *inflight.Wait) {
	if c.suspects == nil {
		c.suspects = make(suspects)
	}
	c.suspects[t], c.probing = append(c.suspects[t], w), true
}

// takeSuspects returns nil if there are none, and the caller's goroutine then has to end.
func (c *Conn) takeSuspects() (taken suspects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken, c.suspects = c.suspects, nil
	c.probing = taken != nil
	return taken
}

// probeSuspects works in batches, because a probe says nothing about a token that was issued after it began.
func (c *Conn) probeSuspects() {
	for batch := c.takeSuspects(); batch != nil; batch = c.takeSuspects() {
		c.probeBatch(batch)
		if !send.Sleep(c.detector.ctx, probePause) {
			return
		}
	}
}

// probeBatch ends the calls whose tokens the member holds, and keeps those that are undecided for the next batch.
func (c *Conn) probeBatch(batch suspects) {
	var open []token.Simple
	for t, waits := range batch {
		if c.isHeld(t.Value) {
			c.applyFinding(t, waits, held)
		} else if slices.ContainsFunc(waits, lacksResponse) {
			open = append(open, t)
		}
	}
	slices.SortFunc(open, func(a, b token.Simple) int { return cmp.Compare(a.Index, b.Index) })
	unanswered, found := findUnanswered(open, func(t token.Simple) finding {
		return c.probeFor(t, func() { c.shareSuspicion(batch) })
	})
	for _, t := range unanswered {
		c.applyFinding(t, batch[t], found)
	}
}

func lacksResponse(w *inflight.Wait) bool { return !w.HasResponse() }

// findUnanswered takes tokens in the order of their index. It returns those for which the member does not answer, and the
// finding that they share.
//
// A member that holds one token also holds those with a higher index. So one probe for the lowest index serves all clients
// from before a restore, and one more for the highest clears all clients of a member that is only slow or partitioned.
func findUnanswered(tokens []token.Simple, probeFor func(token.Simple) finding) ([]token.Simple, finding) {
	for i, t := range tokens {
		if found := probeFor(t); found != answered {
			return tokens[i:], found
		}
		if i == 0 && len(tokens) > 2 && probeFor(tokens[len(tokens)-1]) == answered {
			break
		}
	}
	return nil, answered
}

// applyFinding is for a token that is held or undecided.
func (c *Conn) applyFinding(t token.Simple, waits []*inflight.Wait, found finding) {
	if found == held {
		c.noteHeld(t)
	}
	for _, w := range waits {
		if w.IsPending() {
			c.suspect(t, w) // That ends the call if its token is held, and otherwise keeps it for the next batch.
		}
	}
}

// shareSuspicion has the other members probed for the tokens that calls have waited with here. A rejected call often tries
// each of them next, and would otherwise wait there in turn.
func (c *Conn) shareSuspicion(batch suspects) {
	hasWaited := func(w *inflight.Wait) bool { return w != nil && !w.HasResponse() }
	for _, other := range c.detector.allConns() {
		for t, waits := range batch {
			if other != c && slices.ContainsFunc(waits, hasWaited) {
				other.suspect(t, nil)
			}
		}
	}
}

// noteHeld records a finding. It lasts: a member that reaches the index later rejects the token anyway.
func (c *Conn) noteHeld(t token.Simple) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == nil || len(c.held) >= maxHeldTokens {
		c.held = make(map[string]bool)
	}
	c.held[t.Value] = true
}

// end ends a call whose token is held, unless it no longer waits.
func (c *Conn) end(w *inflight.Wait) {
	if w.IsPending() {
		w.Call.Incidents().Debug("a call is ended, because its member waits for the raft index in its token")
		w.Call.End(causeFor(w.Call.Request, time.Since(w.Began), c.detector.seesTokens))
	}
}

// causeFor returns with which error to end a held call. That is normally the rejection which etcd would send in the end,
// because etcd checks the token before a call has any effect. There are two exceptions:
//
//   - A watch or keepalive stream ends as if its connection had broken. It is then reopened, and gets etcd's own answer.
//   - Clients repeat a rejected write, so a write keeps an unknown outcome unless it is certain to have been held. It is not
//     in the library, which does not see the very token that clientv3 has sent.
func causeFor(r rpc.Request, age time.Duration, tokenIsCertain bool) error {
	certainlyHeld := tokenIsCertain && age < maxRejectedWriteAge
	if r.Reopenable() || r.Mutates() && !certainlyHeld {
		return errHeld
	}
	return inflight.ErrTokenRejected
}
