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
// and for a client certificate with a common name. None of that shows in gRPC, so we send a member a harmless request,
// the question (ask.go), and keep its answer.
const (
	// An answer that is older than refreshAfter is still used, but starts a new question. No request of a busy client
	// therefore waits for one. After maxAge, a request does wait.
	refreshAfter, maxAge = 10 * time.Second, time.Minute
	// answerWait is how long a request waits for a first answer, as when the gateway has started before etcd. The relay
	// holds a client as long.
	answerWait = 20 * time.Second
	// questionTimeout outlasts a name lookup whose first DNS server is down.
	questionTimeout = 7 * time.Second
	// askPause separates the questions while no member answers.
	askPause = 100 * time.Millisecond
	// Clients choose their host and origin, so these limit the memory and the connections that they can cause.
	maxSites, maxQuestions = 1024, 4
)

// site is what etcd decides by: the Host and Origin headers of a request.
type site struct{ host, origin string }

// access is a member's answer for one site.
type access struct {
	isAdmitted bool // etcd serves JSON for the site, and we can translate it.
	hasTLS     bool
	dialect    dialect
	cors       http.Header // etcd adds these headers to each response.
}

// errNoHTTP means that a member has accepted a connection, but has given no answer in HTTP.
var errNoHTTP = errors.New("it does not serve HTTP there, as with --listen-client-http-urls, or has rejected the gateway's certificate")

// accessCache keeps the members' answers.
type accessCache struct {
	ask       func(context.Context, site) (*access, error)
	ctx       context.Context
	cancel    context.CancelFunc
	questions chan struct{} // It holds a value for each question in flight.
	asking    sync.WaitGroup

	mu      sync.Mutex // Guards the map and its entries.
	entries map[site]*accessEntry
}

type accessEntry struct {
	access   *access       // It is nil while there is no answer.
	err      error         // Why the latest question has failed.
	asked    time.Time     // When the latest question ended.
	inFlight chan struct{} // It is closed when the current question ends, and nil without one.
}

// needsQuestion reports whether the answer is missing or old, and no member is being asked for a new one.
func (e *accessEntry) needsQuestion(age time.Duration) bool {
	return e.inFlight == nil && (e.access == nil || age > refreshAfter)
}

func newAccessCache(ask func(context.Context, site) (*access, error)) *accessCache {
	c := &accessCache{ask: ask, questions: make(chan struct{}, maxQuestions), entries: make(map[site]*accessEntry)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func (c *accessCache) close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.asking.Wait()
}

// of returns what etcd would do with a request.
func (c *accessCache) of(r *http.Request) (*access, error) {
	s := site{host: r.Host, origin: r.Header.Get("Origin")}
	known, next, reason := c.lookUp(s)
	if known != nil {
		return known, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), answerWait)
	defer cancel()
	for known == nil {
		if next == nil { // The gateway is stopping.
			cancel()
		}
		select {
		case <-next:
			if known, next, reason = c.lookUp(s); known == nil && errors.Is(reason, errNoHTTP) {
				return nil, errNoAnswer(reason) // Waiting would not help.
			}
		case <-ctx.Done():
			return nil, errNoAnswer(reason)
		}
	}
	return known, nil
}

func errNoAnswer(reason error) error {
	if reason == nil {
		reason = context.DeadlineExceeded
	}
	return status.Errorf(codes.Unavailable, "quorumwise: the request was not executed, because no member answers; check the gateway's --endpoints and /health: %.300v", reason)
}

// lookUp starts a question if one is due. Without a usable answer, it returns a channel that announces the end of that
// question, and why the last one has failed.
func (c *accessCache) lookUp(s site) (_ *access, next <-chan struct{}, reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[s]
	if e == nil {
		c.makeRoom()
		e = &accessEntry{}
		c.entries[s] = e
	}
	age := time.Since(e.asked)
	if e.needsQuestion(age) && c.ctx.Err() == nil {
		e.inFlight = make(chan struct{})
		c.asking.Go(func() { c.refresh(s, e, askPause-min(age, askPause)) })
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

// refresh keeps the old answer if no member can be reached. A client's own connection would go on working too, as it
// does when the members' certificates expire.
func (c *accessCache) refresh(s site, e *accessEntry, pause time.Duration) {
	answer, err := c.askInTurn(s, pause)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || errors.Is(err, errNoHTTP) {
		e.access = answer
	}
	e.err, e.asked = err, time.Now()
	close(e.inFlight)
	e.inFlight = nil
}

func (c *accessCache) askInTurn(s site, pause time.Duration) (*access, error) {
	ctx, cancel := context.WithTimeout(c.ctx, questionTimeout)
	defer cancel()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	select {
	case c.questions <- struct{}{}:
		defer func() { <-c.questions }()
		return c.ask(ctx, s)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
