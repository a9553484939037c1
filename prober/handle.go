package prober

import (
	"cmp"
	"fmt"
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

// Handle is a reference to a running prober. Handles with equal configurations share one prober, so that the load on
// etcd does not grow with the number of clients in a process. A Handle is safe for concurrent use.
type Handle struct {
	path share.Path

	mu     sync.Mutex // Guards the following.
	config Config
	shared *share.Entry[shareKey, *Prober]
	report report // What the user has set, and the prober has been told.
	closed bool
}

// Open returns a handle on the shared prober for c, and starts that prober if necessary. It does not wait for the first
// checks. The caller must call [Handle.Close].
func Open(c Config) *Handle {
	c.Endpoints = sortedEndpoints(c.Endpoints)
	c.StallTolerance = cmp.Or(c.StallTolerance, DefaultStallTolerance)
	h := &Handle{config: c, path: share.PathOf(c.Identity, c.Credentials), report: report{silent: true}}
	h.shared = probers.Join(h.key(), func() *Prober { return start(c, newMachine(time.Now(), c)) })
	h.shared.Value.changeReport(noReport, h.report)
	return h
}

// Snapshot returns the newest snapshot, and a channel that is closed when there is a newer one.
func (h *Handle) Snapshot() (*Snapshot, <-chan struct{}) { return h.prober().Snapshot() }

// SetEndpoints replaces the endpoints, without affecting other handles. Members that remain keep their state. Call
// [Handle.Snapshot] again afterwards, because the channel from an earlier call may never be closed.
func (h *Handle) SetEndpoints(endpoints []Endpoint) {
	h.Retarget(endpoints, h.prober().config.Login)
}

// Retarget is like [Handle.SetEndpoints], but also replaces [Config.Login]. Use it if the old login is shared with
// other clients and the new endpoints may lead to another cluster, because an auth token is valid in only one cluster.
func (h *Handle) Retarget(endpoints []Endpoint, login *membership.Login) {
	if unused := h.switchTo(sortedEndpoints(endpoints), login); unused != nil {
		unused.close()
	}
}

// SetIntervals sets how often this handle needs the members to be checked. Longer intervals save CPU on the members,
// but delay the detection of a failure. The first argument applies to every member, and the map can give single members a
// shorter interval. Its keys are matched by Address and Member only. The default is 250 ms for every member.
//
// A shared prober uses the shortest interval that any of its handles has set, limited to the range from 250 ms to 20 s.
// It checks all members as soon as one check is late or fails.
func (h *Handle) SetIntervals(all time.Duration, members map[Endpoint]time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := report{intervals: newIntervals(all, members)}
	if !h.closed && !next.equal(h.report) {
		h.shared.Value.changeReport(h.report, next)
		h.report = next
	}
}

// CheckNow schedules one check of every member, and does not wait for it. The checks start within 80 ms, or after the
// current round. A member whose shim reports a quorum needs no check. Call CheckNow when something suggests a change,
// such as a closed connection.
func (h *Handle) CheckNow() { h.prober().checkNow() }

// Close releases the handle. Closing a prober's last handle stops the prober and waits for its goroutines. An
// unresponsive member does not block Close, and a blocked log handler does so for 200 ms.
func (h *Handle) Close() {
	if unused := h.release(); unused != nil {
		unused.close()
		unused.flushLog()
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
