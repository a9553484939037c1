package prober

import (
	"sync"
	"time"
)

// DefaultStallTolerance is how long a member may stall before it is ejected, unless [Config] says otherwise.
const DefaultStallTolerance = 400 * time.Millisecond

// Handle is one user's reference to a shared prober.
type Handle struct {
	mu      sync.Mutex
	config  Config
	prober  *Prober
	release func()
}

// Open returns a handle on the shared prober for c.
func Open(c Config) *Handle {
	h := &Handle{config: c}
	h.prober, h.release = Use(c)
	return h
}

// SetEndpoints replaces the endpoints. Call Snapshot again afterwards: an earlier channel may never be closed.
func (h *Handle) SetEndpoints(endpoints []Endpoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.release()
	h.config.Endpoints = endpoints
	h.prober, h.release = Use(h.config)
}

// Snapshot returns the newest snapshot, and a channel that is closed when there is a newer one.
func (h *Handle) Snapshot() (*Snapshot, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.prober.Snapshot()
}

// Close releases the prober.
func (h *Handle) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.release()
}
