package discovery

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/internal/share"
)

// Handle is a reference to a running discovery, which handles with equal configurations share. It is safe for
// concurrent use.
type Handle struct {
	path share.Path

	mu            sync.Mutex // Guards the following.
	config        Config
	shared        *share.Entry[shareKey, *loop]
	closed        bool
	health        *prober.Snapshot // The one that Observe last saw.
	missingLeader membership.ID    // the leader in that snapshot, if the plan had no route to it
}

// Open returns a handle on the shared discovery for c, and starts that discovery if necessary. It does not wait for the
// network. The caller must call [Handle.Close].
func Open(c Config) *Handle {
	c.Endpoints = sortedEndpoints(c.Endpoints)
	h := &Handle{config: c, path: share.PathOf(c.Identity, c.Credentials)}
	h.join(plan{}, board{})
	return h
}

// SetEndpoints replaces [Config.Endpoints] for this handle. Call [Handle.Result] again afterwards, because the channel
// from an earlier call may never be closed.
func (h *Handle) SetEndpoints(endpoints []prober.Endpoint) {
	h.Retarget(endpoints, h.current().config.Login)
}

// Retarget is like [Handle.SetEndpoints], and also replaces the login. See [prober.Handle.Retarget].
func (h *Handle) Retarget(endpoints []prober.Endpoint, login *membership.Login) {
	endpoints = sortedEndpoints(endpoints)
	h.mu.Lock()
	if h.closed || (slices.Equal(endpoints, h.config.Endpoints) && login == h.config.Login) {
		h.mu.Unlock()
		return
	}
	old := h.shared
	h.config.Endpoints, h.config.Login = endpoints, login
	latest := old.Value.published.Load()
	h.join(latest.plan.inheritedBy(h.config, old.Value.config.Endpoints), latest.suspected.Successor())
	h.mu.Unlock()
	release(old)
}

// Result returns the newest result, and a channel that is closed when there may be a newer one.
func (h *Handle) Result() (*Result, <-chan struct{}) {
	p := h.current().published.Load()
	return p.result, p.outdated
}

// Refresh asks discovery to look up the members again soon. Call it when a member begins to fail, because the member
// may have moved or been replaced. It does not block, is rate-limited, and does nothing unless discovered members are
// in use.
func (h *Handle) Refresh() {
	l := h.current()
	if !l.published.Load().plan.inUse() {
		return
	}
	select {
	case l.refresh <- struct{}{}:
	default:
	}
}

// Observe compares a prober's snapshot with that of the previous call, and calls [Handle.Refresh] if it shows a new
// failure. If it shows a leader that is not among the discovered members, discovery looks more often for a while.
func (h *Handle) Observe(s *prober.Snapshot) {
	h.mu.Lock()
	l, before, wasMissing := h.shared.Value, h.health, h.missingLeader
	var missing membership.ID
	if l.published.Load().plan.lacks(s.Leader.ID) {
		missing = s.Leader.ID
	}
	h.health, h.missingLeader = s, missing
	h.mu.Unlock()
	if before != nil && hasNewFailure(before, s) {
		h.Refresh()
	}
	if missing != 0 && missing != wasMissing {
		select {
		case l.search <- missing:
		default:
		}
	}
}

// Close releases the handle. Closing the last handle stops the discovery and waits for its goroutines.
func (h *Handle) Close() {
	h.mu.Lock()
	shared, wasClosed := h.shared, h.closed
	h.closed = true
	h.mu.Unlock()
	if !wasClosed {
		release(shared)
		shared.Value.flushLog()
	}
}

func (h *Handle) current() *loop {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.shared.Value
}

// sortedEndpoints returns a sorted copy without duplicates. clientv3's Sync lists a Service once
// for each member that advertises it.
func sortedEndpoints(endpoints []prober.Endpoint) []prober.Endpoint {
	compare := func(a, b prober.Endpoint) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Member, b.Member))
	}
	sorted := slices.SortedStableFunc(slices.Values(endpoints), compare)
	return slices.CompactFunc(sorted, func(a, b prober.Endpoint) bool { return compare(a, b) == 0 })
}

type shareKey = share.Key[settings]

// settings are the parts of a Config that only discovery has.
type settings struct {
	mode      Mode
	noPinning bool
	shims     string
}

var loops share.Registry[shareKey, *loop]

// join joins the loop for the handle's configuration, or starts one from an initial plan and board.
func (h *Handle) join(initial plan, suspected board) {
	c := h.config
	key := shareKey{
		Path: h.path, Endpoints: fmt.Sprint(c.Endpoints), Login: c.Login, Logger: c.Logger,
		Settings: settings{mode: c.Mode, noPinning: c.NoPinning, shims: fmt.Sprint(c.Shims)},
	}
	h.shared = loops.Join(key, func() *loop { return startLoop(c, initial, suspected) })
}

func release(shared *share.Entry[shareKey, *loop]) {
	if loops.Leave(shared) {
		shared.Value.cancel()
		shared.Value.running.Wait()
	}
}
