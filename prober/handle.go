package prober

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/share"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

type shareKey = share.Key[settings]

// settings are the parts of a Config that only a prober has.
type settings struct {
	stallTolerance time.Duration
	slowChecks     bool
}

// probers holds those of the process. Its lock is taken after that of a Handle, and before that of a Prober.
var probers share.Registry[shareKey, *Prober]

// Handle is one user's reference to a prober. Users with equal configurations share one, so that the load on etcd does
// not grow with the number of clients in a process. A Handle is safe for concurrent use.
type Handle struct {
	path share.Path

	mu       sync.Mutex // Guards the following.
	config   Config
	shared   *share.Entry[shareKey, *Prober]
	wanted   report      // What the user has set.
	interest *time.Timer // It runs while [Handle.NoteInterest] has its effect, and is nil otherwise.
	report   report      // What the prober has been told.
	closed   bool
}

// Open returns a handle on the shared prober for c, and starts that prober if necessary.
func Open(c Config) *Handle {
	c.Endpoints = sortedEndpoints(c.Endpoints)
	c.StallTolerance = cmp.Or(c.StallTolerance, DefaultStallTolerance)
	h := &Handle{config: c, path: share.PathOf(c.Identity, c.Credentials), wanted: report{silent: true}, report: report{silent: true}}
	h.shared = probers.Join(h.key(), func() *Prober { return start(c, newMachine(time.Now(), c)) })
	h.shared.Value.changeReport(noReport, h.report)
	return h
}

// Use returns the shared prober for c and a function that releases it. It is [Open] for endpoints that never change.
//
// Deprecated: Use [Open].
func Use(c Config) (*Prober, func()) {
	h := Open(c)
	return h.prober(), h.Close
}

// Snapshot returns the newest snapshot, and a channel that is closed when there is a newer one.
func (h *Handle) Snapshot() (*Snapshot, <-chan struct{}) { return h.prober().Snapshot() }

// SetEndpoints replaces the endpoints, without affecting other users. Members that remain keep their state. Call
// [Handle.Snapshot] again afterwards, because the channel of an earlier call may belong to another prober.
func (h *Handle) SetEndpoints(endpoints []Endpoint) {
	h.Retarget(endpoints, h.prober().config.Login)
}

// Retarget is like [Handle.SetEndpoints], and also replaces the login. Use it if others share that login, because a
// token is valid in one cluster only.
func (h *Handle) Retarget(endpoints []Endpoint, login *membership.Login) {
	if unused := h.switchTo(sortedEndpoints(endpoints), login); unused != nil {
		unused.close()
	}
}

// SetIntervals says how often this user needs the members checked: every member at the interval all, and those in the map
// at their own if that is shorter. Only the Address and Member of the keys count.
//
// Checks cost etcd CPU. A member is checked at the shortest interval that a user of the prober wants, but at most every
// 250 ms and at least every 20 s. All are checked as soon as a check is late or fails. Until a user has set its intervals,
// it wants 250 ms.
func (h *Handle) SetIntervals(all time.Duration, members map[Endpoint]time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wanted = report{intervals: newIntervals(all, members)}
	h.reportLocked()
}

// CheckNow has every member checked once, within 80 ms or after the round that is under way. A good heartbeat of a shim
// stands for a check. It is for signs of a change, such as a connection that has closed.
func (h *Handle) CheckNow() { h.prober().checkNow() }

// reportLocked tells the prober about a change in what this user wants.
func (h *Handle) reportLocked() {
	next := h.wanted
	if h.interest != nil {
		next.all = min(next.all, timing.Current)
	}
	if !h.closed && !next.equal(h.report) {
		h.shared.Value.changeReport(h.report, next)
		h.report = next
	}
}

// Close releases the prober. The last user stops it and waits for its goroutines, but not for frozen members.
func (h *Handle) Close() {
	if unused := h.release(); unused != nil {
		unused.close()
	}
}

func (h *Handle) prober() *Prober {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.shared.Value
}

// switchTo changes a sole user's prober in place if the login stays. Otherwise it joins the prober of the new endpoints, or
// starts it from a copy of the old one's state. It returns the old prober if that has no users left.
func (h *Handle) switchTo(endpoints []Endpoint, login *membership.Login) (unused *Prober) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil
	}
	old, sameLogin := h.shared, h.config.Login == login
	h.config.Endpoints, h.config.Login = endpoints, login
	if sameLogin && probers.Rekey(old, h.key(), func() { old.Value.setEndpoints(endpoints) }) {
		return nil
	}
	h.shared = probers.Join(h.key(), func() *Prober { return start(h.config, old.Value.forkMachine()) })
	h.shared.Value.changeReport(noReport, h.report)
	return h.leave(old)
}

func (h *Handle) release() (unused *Prober) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil
	}
	h.closed = true
	h.stopInterestLocked()
	return h.leave(h.shared)
}

func (h *Handle) leave(e *share.Entry[shareKey, *Prober]) (unused *Prober) {
	e.Value.changeReport(h.report, noReport)
	if probers.Leave(e) {
		return e.Value
	}
	return nil
}

func (h *Handle) key() shareKey {
	c := h.config
	return shareKey{Path: h.path, Endpoints: fmt.Sprint(c.Endpoints), Login: c.Login, Logger: c.Logger, Settings: settings{c.StallTolerance, c.SlowChecks}}
}
