package jsonapi

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// etcd refuses JSON that it would serve as gRPC: for a host outside --host-whitelist, with --enable-grpc-gateway=false,
// and for a client certificate with a common name. None of that shows in gRPC, so we probe a member with a harmless
// request (probe.go), and cache the result.
const (
	// A result that is older than refreshAfter is still used, but starts a new probe. No request of a busy client
	// therefore waits for one. After maxAge, a request does wait.
	refreshAfter, maxAge = 10 * time.Second, time.Minute
	// firstResultWait is how long a request waits for a first result, as when the gateway has started before etcd. The relay
	// holds a client as long.
	firstResultWait = 20 * time.Second
	// probeTimeout outlasts a name lookup whose first DNS server is down.
	probeTimeout = 7 * time.Second
	// probeBackoff separates the probes while no member responds.
	probeBackoff = 100 * time.Millisecond
	// Clients choose their host and origin, so these limit the memory and the connections that they can cause.
	maxSites, maxProbes = 1024, 4
)

// site is what etcd decides by: the Host and Origin headers of a request.
type site struct{ host, origin string }

// access is the result of a probe for one site.
type access struct {
	isAdmitted bool // etcd serves JSON for the site, and we can translate it.
	hasTLS     bool
	dialect    dialect
	cors       http.Header // etcd adds these headers to each response.
}

// errNoHTTP means that a member has accepted a connection, but has sent no HTTP response.
var errNoHTTP = errors.New("it does not serve HTTP there, as with --listen-client-http-urls, or has rejected the gateway's certificate")

// accessCache keeps the latest result for each site.
type accessCache struct {
	probe   func(context.Context, site) (*access, error)
	ctx     context.Context
	cancel  context.CancelFunc
	slots   chan struct{} // It holds a value for each probe in flight.
	probing sync.WaitGroup

	mu      sync.Mutex // Guards the map and its entries.
	entries map[site]*accessEntry
}

type accessEntry struct {
	access   *access       // It is nil until a probe has succeeded.
	err      error         // Why the latest probe has failed.
	probed   time.Time     // When the latest probe ended.
	inFlight chan struct{} // It is closed when the current probe ends, and nil without one.
}

// needsProbe reports whether the result is missing or old, and no probe is in flight.
func (e *accessEntry) needsProbe(age time.Duration) bool {
	return e.inFlight == nil && (e.access == nil || age > refreshAfter)
}

func newAccessCache(probe func(context.Context, site) (*access, error)) *accessCache {
	c := &accessCache{probe: probe, slots: make(chan struct{}, maxProbes), entries: make(map[site]*accessEntry)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func (c *accessCache) close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.probing.Wait()
}

// of returns what etcd would do with a request.
func (c *accessCache) of(r *http.Request) (*access, error) {
	s := site{host: r.Host, origin: r.Header.Get("Origin")}
	known, next, reason := c.lookUp(s)
	if known != nil {
		return known, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), firstResultWait)
	defer cancel()
	for known == nil {
		if next == nil { // The gateway is stopping.
			cancel()
		}
		select {
		case <-next:
			if known, next, reason = c.lookUp(s); known == nil && errors.Is(reason, errNoHTTP) {
				return nil, errNoMember(reason) // Waiting would not help.
			}
		case <-ctx.Done():
			return nil, errNoMember(reason)
		}
	}
	return known, nil
}

func errNoMember(reason error) error {
	if reason == nil {
		reason = context.DeadlineExceeded
	}
	return status.Errorf(codes.Unavailable, "quorumwise: the request was not executed, because no member answers; check the gateway's --endpoints and /health: %.300v", reason)
}

// lookUp starts a probe if one is due. Without a usable result, it returns a channel that announces the end of that
// probe, and why the last one has failed.
func (c *accessCache) lookUp(s site) (_ *access, next <-chan struct{}, reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[s]
	if e == nil {
		c.makeRoom()
		e = &accessEntry{}
		c.entries[s] = e
	}
	age := time.Since(e.probed)
	if e.needsProbe(age) && c.ctx.Err() == nil {
		e.inFlight = make(chan struct{})
		c.probing.Go(func() { c.refresh(s, e, probeBackoff-min(age, probeBackoff)) })
	}
	if age > maxAge {
		return nil, e.inFlight, e.err
	}
	return e.access, e.inFlight, e.err
}

// makeRoom forgets a random site if the cache is full.
func (c *accessCache) makeRoom() {
	for s := range c.entries {
		if len(c.entries) < maxSites {
			return
		}
		delete(c.entries, s)
	}
}

// refresh keeps the old result if the probe fails, for whatever reason. A probe needs a new connection, which an expired
// certificate on either side prevents. The open connections still carry calls, as a client's own would.
func (c *accessCache) refresh(s site, e *accessEntry, pause time.Duration) {
	result, err := c.probeInTurn(s, pause)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		e.access = result
	}
	e.err, e.probed = err, time.Now()
	close(e.inFlight)
	e.inFlight = nil
}

// probeInTurn waits for the pause, and then for a free slot.
func (c *accessCache) probeInTurn(s site, pause time.Duration) (*access, error) {
	ctx, cancel := context.WithTimeout(c.ctx, probeTimeout)
	defer cancel()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
		return c.probe(ctx, s)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
