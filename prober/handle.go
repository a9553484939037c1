package prober

import (
	"cmp"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/share"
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

	mu     sync.Mutex // Guards the following.
	config Config
	shared *share.Entry[shareKey, *Prober]
	report report
	closed bool
}

// Open returns a handle on the shared prober for c, and starts that prober if necessary.
func Open(c Config) *Handle {
	c.Endpoints = sortedEndpoints(c.Endpoints)
	c.StallTolerance = cmp.Or(c.StallTolerance, DefaultStallTolerance)
	h := &Handle{config: c, path: share.PathOf(c.Identity, c.Credentials), report: report{silent: true}}
	h.shared = probers.Join(h.key(), func() *Prober { return start(c, newMachine(time.Now(), c)) })
	h.shared.Value.changeUse(report{}, h.report)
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

// SetUse says how much this user depends on each member. Only the Address and Member of the keys count, and a
// member that is missing is [Unused]. Until every user of a prober has called it, all members are checked in every round.
func (h *Handle) SetUse(uses map[Endpoint]Usage) {
	merged := make(map[Endpoint]Usage) // It stays on the stack, and most calls change nothing.
	for e, use := range uses {
		merged[useKey(e)] = min(max(use, merged[useKey(e)]), Busy)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed && (h.report.silent || !maps.Equal(merged, h.report.uses)) {
		next := report{uses: make(map[Endpoint]Usage, len(merged))}
		maps.Copy(next.uses, merged)
		h.shared.Value.changeUse(h.report, next)
		h.report = next
	}
}

// NoteInterest says that the snapshots are shown to someone, as in a health report. All members are then checked at
// least twice a second for the next three minutes, whatever their use.
func (h *Handle) NoteInterest() { h.prober().noteInterest() }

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
	h.shared.Value.changeUse(report{}, h.report)
	return h.leave(old)
}

func (h *Handle) release() (unused *Prober) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil
	}
	h.closed = true
	return h.leave(h.shared)
}

func (h *Handle) leave(e *share.Entry[shareKey, *Prober]) (unused *Prober) {
	e.Value.changeUse(h.report, report{})
	if probers.Leave(e) {
		return e.Value
	}
	return nil
}

func (h *Handle) key() shareKey {
	c := h.config
	return shareKey{Path: h.path, Endpoints: fmt.Sprint(c.Endpoints), Login: c.Login, Logger: c.Logger, Settings: settings{c.StallTolerance, c.SlowChecks}}
}
