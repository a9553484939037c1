package discovery

import (
	"cmp"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
)

// Handle is one user's reference to a shared discovery. It is safe for concurrent use.
type Handle struct {
	mu     sync.Mutex
	config Config
	loop   *loop
	closed bool
}

// Open returns a handle on the shared discovery for c. It does not wait for the network.
func Open(c Config) *Handle {
	c.Endpoints = sortedEndpoints(c.Endpoints)
	return &Handle{config: c, loop: acquire(c, plan{})}
}

// SetEndpoints replaces the given endpoints. Call Result again afterwards: an earlier channel may
// never be closed.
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
	old := h.loop
	h.config.Endpoints, h.config.Login = endpoints, login
	h.loop = acquire(h.config, old.published.Load().plan.inheritedBy(h.config, old.config.Endpoints))
	h.mu.Unlock()
	release(old)
}

// Result returns the newest result, and a channel that is closed when there may be a newer one.
func (h *Handle) Result() (*Result, <-chan struct{}) {
	p := h.current().published.Load()
	return p.result, p.outdated
}

// Refresh reports that a member has begun to fail, so it may have moved or been replaced. If
// members were discovered, they are looked up again soon. Frequent calls cause no extra work.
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

// Close releases the discovery. Its last user stops it and waits for that.
func (h *Handle) Close() {
	h.mu.Lock()
	l, wasClosed := h.loop, h.closed
	h.closed = true
	h.mu.Unlock()
	if !wasClosed {
		release(l)
	}
}

func (h *Handle) current() *loop {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.loop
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

// shareKey is equal for the configurations that one loop can serve.
type shareKey struct {
	endpoints   string
	mode        Mode
	noPinning   bool
	tls         bool
	identity    string
	credentials credentials.TransportCredentials // set only without an identity
	login       *membership.Login
	logger      *slog.Logger
}

// shareKey returns false if c cannot be compared with other configurations.
func (c Config) shareKey() (shareKey, bool) {
	key := shareKey{
		endpoints: fmt.Sprint(c.Endpoints, c.Shims), mode: c.Mode, noPinning: c.NoPinning,
		tls: c.usesTLS(), identity: c.Identity, login: c.Login, logger: c.Logger,
	}
	if c.Identity == "" && c.Credentials != nil {
		key.credentials = c.Credentials
		return key, reflect.ValueOf(c.Credentials).Comparable()
	}
	return key, true
}

var (
	loopsMu sync.Mutex // guards loops, and the users field of every loop
	loops   = make(map[shareKey]*loop)
)

// acquire joins the loop for c, or starts one from an initial plan.
func acquire(c Config, initial plan) *loop {
	key, shareable := c.shareKey()
	loopsMu.Lock()
	defer loopsMu.Unlock()
	if shareable && loops[key] != nil {
		loops[key].users++
		return loops[key]
	}
	l := startLoop(c, initial)
	if shareable {
		loops[key] = l
	}
	return l
}

func release(l *loop) {
	key, shareable := l.config.shareKey()
	loopsMu.Lock()
	l.users--
	last := l.users == 0
	if last && shareable {
		delete(loops, key)
	}
	loopsMu.Unlock()
	if last {
		l.cancel()
		l.running.Wait()
	}
}
