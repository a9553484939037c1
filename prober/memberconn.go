package prober

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/keepalive"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober/internal/link"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// A load balancer picks the right one of three members after a few attempts, so these follow each other quickly. They
// slow down for a member that it no longer serves.
const (
	minRedialInterval = time.Millisecond
	redialMultiplier  = 1.3
	maxRedialInterval = 2 * time.Second
	// identifyTimeout starts when TCP has connected. It ends an attempt that has reached a frozen member. A connection to a
	// wrong member also stays open until then, so that a least-connections load balancer moves on.
	identifyTimeout = 2 * time.Second
	// hedgeAfter is how long the search waits for a connection to identify its member. It then goes on to the next attempt,
	// and leaves that connection open in case it still answers.
	hedgeAfter = timing.Deadline
)

var (
	errLinkUsed    = errors.New("the connection has ended")
	errOtherMember = errors.New("the load balancer leads to other members only")
)

// Reconnect is the reconnection backoff of the prober's connections. See [endpoint.ConnectParams].
var Reconnect = endpoint.ConnectParams()

// connect returns a connection of the prober's own, on which no large answer delays a check.
func (c Config) connect(address, serverName string) (*link.Link, error) {
	return link.New(link.Target{Address: address, ServerName: serverName, Credentials: c.Credentials, Dial: c.Dial},
		grpc.WithConnectParams(Reconnect),
		// As for the connections of calls, keepalive is only the last resort. See silence.go.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Minute}),
		grpc.WithInitialWindowSize(65535), // This turns off the pings that measure the bandwidth.
		grpc.WithIdleTimeout(0),
	)
}

// memberConn is the prober's connection to one member, directly or through a load balancer.
type memberConn struct {
	config   Config
	endpoint Endpoint
	links    chan *link.Link       // maintain offers the current link here, while there is one.
	failure  atomic.Pointer[error] // Why there is none.
	silence  *silenceTimer

	replacements  chan *link.Link                    // handOver gives maintain the next link here.
	endHeartbeats atomic.Pointer[context.CancelFunc] // It ends the latest stream from a shim. Nil before the first.
}

func newMemberConn(c Config, e Endpoint) *memberConn {
	return &memberConn{config: c, endpoint: e, links: make(chan *link.Link), silence: newSilenceTimer(), replacements: make(chan *link.Link)}
}

// Invoke implements [grpc.ClientConnInterface].
func (c *memberConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	l, err := c.awaitLink(ctx)
	if err != nil {
		return err
	}
	c.silence.onCall()
	err = l.Invoke(ctx, method, args, reply, opts...)
	c.silence.onResult(err)
	return err
}

// NewStream implements [grpc.ClientConnInterface].
func (c *memberConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	l, err := c.awaitLink(ctx)
	if err != nil {
		return nil, err
	}
	return l.NewStream(ctx, desc, method, opts...)
}

func (c *memberConn) awaitLink(ctx context.Context) (*link.Link, error) {
	select {
	case l, open := <-c.links:
		if !open {
			return nil, net.ErrClosed
		}
		return l, nil
	case <-ctx.Done():
		if failure := c.failure.Load(); failure != nil {
			return nil, *failure
		}
		return nil, ctx.Err()
	}
}

// maintain provides links until ctx ends.
func (c *memberConn) maintain(ctx context.Context) {
	defer close(c.links)
	for l := c.newLink(ctx); l != nil; {
		next := c.keep(ctx, l)
		l.Close()
		if next == nil && ctx.Err() == nil {
			next = c.newLink(ctx)
		}
		l = next
	}
}

// newLink returns nil if ctx has ended or the endpoint is invalid. All calls then fail.
func (c *memberConn) newLink(ctx context.Context) *link.Link {
	if c.verifiesLinks() {
		return c.search(ctx, withoutLink)
	}
	l, _ := c.config.connect(c.endpoint.Address, c.endpoint.ServerName)
	return l
}

// keep uses l for as long as possible. It returns the replacement of l, or nil if ctx or l has ended. A verified link ends
// with its connection, while gRPC reconnects the others by itself.
func (c *memberConn) keep(ctx context.Context, l *link.Link) (next *link.Link) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, end := context.WithCancel(ctx)
	defer end()
	if c.verifiesLinks() {
		watching.Go(func() {
			l.WaitForStateChange(ctx, connectivity.Ready)
			end()
		})
	}
	for next == nil && ctx.Err() == nil {
		c.failure.Store(nil)
		c.silence.reset()
		next = c.offer(ctx, l, c.silence.timer.C)
		if next == nil && l.GetState() == connectivity.Ready {
			next = c.replaceIfSilent(ctx, l)
		}
	}
	return next
}

// verifiesLinks reports whether discovery has found the endpoint, and has said who must answer there.
func (c *memberConn) verifiesLinks() bool { return c.endpoint.Member != 0 || c.endpoint.Cluster != 0 }

// offer gives l to all calls. It returns the replacement of l, or nil when ctx ends or until fires.
func (c *memberConn) offer(ctx context.Context, l *link.Link, until <-chan time.Time) *link.Link {
	for {
		select {
		case c.links <- l:
		case next := <-c.replacements:
			return next
		case <-until:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// redial replaces the connections to a given endpoint and its shim, if a member answers on a new one. The addresses of
// the other endpoints are discovery's job.
func (c *memberConn) redial(ctx context.Context) {
	if c.verifiesLinks() {
		return
	}
	l, err := c.config.connect(c.endpoint.Address, c.endpoint.ServerName)
	if err != nil {
		return
	}
	if !membership.Ping(ctx, l) {
		l.Close()
		return
	}
	if !c.handOver(ctx, l) {
		return
	}
	if end := c.endHeartbeats.Load(); end != nil {
		(*end)()
	}
}

// handOver makes l the current link. If ctx ends first, it closes l and reports false.
func (c *memberConn) handOver(ctx context.Context, l *link.Link) bool {
	select {
	case c.replacements <- l:
		return true
	case <-ctx.Done():
		l.Close()
		return false
	}
}

// searchCause is why a member needs a new link.
type searchCause int

const (
	withoutLink searchCause = iota
	// afterSilence means that the old link is still open. The member may be overloaded or frozen, so the search makes one
	// attempt at a time, and does not blame a load balancer for leading to other members.
	afterSilence
)

// search dials until the right member answers. It returns nil only when ctx has ended.
//
// The pause between attempts grows from minRedialInterval to maxRedialInterval. Each connection has identifyTimeout to name
// its member, but holds up the next attempt only for hedgeAfter.
func (c *memberConn) search(ctx context.Context, cause searchCause) *link.Link {
	hedgeDelay := hedgeAfter
	if cause == afterSilence {
		hedgeDelay = identifyTimeout
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var found atomic.Pointer[link.Link]
	var attempts sync.WaitGroup
	retry := backoff.NewExponentialBackOff(backoff.WithInitialInterval(minRedialInterval), backoff.WithMultiplier(redialMultiplier),
		backoff.WithMaxInterval(maxRedialInterval), backoff.WithMaxElapsedTime(0))
	for ok := ctx.Err() == nil; ok; ok = sleep(ctx, retry.NextBackOff()) {
		l, err := c.dialLink(ctx)
		if err != nil {
			c.failure.Store(&err)
			continue
		}
		pending, answered := context.WithCancel(ctx)
		attempts.Go(func() {
			attempt, cancel := context.WithTimeout(ctx, identifyTimeout)
			defer cancel()
			err := c.verify(attempt, l)
			if err == nil && found.CompareAndSwap(nil, l) {
				stop()
				return
			}
			if isExpected := cause == afterSilence && err == errOtherMember; err != nil && !isExpected {
				c.failure.Store(&err)
			}
			answered()
			<-attempt.Done() // While a wrong connection stays open, a least-connections balancer moves on.
			l.Close()
		})
		sleep(pending, hedgeDelay)
		answered()
	}
	attempts.Wait()
	return found.Load()
}

// dialLink returns a link that lasts for one connection.
func (c *memberConn) dialLink(ctx context.Context) (*link.Link, error) {
	ctx, cancel := context.WithTimeout(ctx, Reconnect.MinConnectTimeout)
	defer cancel()
	raw, err := link.Dialer(c.config.Dial).Dial(endpoint.WithServerName(ctx, c.endpoint.ServerName), c.endpoint.Address)
	if err != nil {
		return nil, err
	}
	single := c.config
	single.Dial = dialOnce(raw)
	l, err := single.connect(c.endpoint.Address, c.endpoint.ServerName)
	if err != nil {
		raw.Close()
		return nil, err
	}
	return l, l.Own(raw)
}

func (c *memberConn) verify(ctx context.Context, conn grpc.ClientConnInterface) error {
	if c.endpoint.Member != 0 {
		conn = c.config.Login.TokenConn(conn) // The load balancer is the application's own endpoint.
	}
	report, err := membership.Identify(ctx, conn)
	switch {
	case err != nil:
		return err
	case c.endpoint.Cluster != 0 && report.Cluster != c.endpoint.Cluster:
		return fmt.Errorf("belongs to another cluster, %v", report.Cluster)
	case c.endpoint.Member != 0 && report.Member != c.endpoint.Member:
		return errOtherMember
	}
	return nil
}

// dialOnce keeps gRPC from reconnecting, which could lead to another member.
func dialOnce(conn net.Conn) func(context.Context, string) (net.Conn, error) {
	var used atomic.Bool
	return func(context.Context, string) (net.Conn, error) {
		if used.Swap(true) {
			return nil, errLinkUsed
		}
		return conn, nil
	}
}
