package gateway

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
)

// slowChecks runs quorum checks without a deadline on the ejected members at which connections are
// spared. The prober gives up early, so it cannot tell a slow member from one that never answers.
// Its methods are for one goroutine.
type slowChecks struct {
	check   checkLoop
	stops   map[string]context.CancelFunc // By endpoint.
	running sync.WaitGroup

	mu     sync.Mutex
	passed map[string]time.Time
}

// checkLoop calls passed after each successful check of a member, until ctx ends.
type checkLoop func(ctx context.Context, member prober.Endpoint, passed func())

func newSlowChecks(check checkLoop) *slowChecks {
	return &slowChecks{check: check, stops: make(map[string]context.CancelFunc), passed: make(map[string]time.Time)}
}

// watch starts and stops checks so that exactly the wanted ones of the endpoints are checked.
func (s *slowChecks) watch(ctx context.Context, endpoints []prober.Endpoint, wanted map[string]bool) {
	for address, stop := range s.stops {
		if !wanted[address] {
			stop()
			delete(s.stops, address)
		}
	}
	for _, e := range endpoints {
		if wanted[e.Address] && s.stops[e.Address] == nil {
			ctx, stop := context.WithCancel(ctx)
			s.stops[e.Address] = stop
			s.running.Go(func() { s.check(ctx, e, func() { s.record(e.Address) }) })
		}
	}
}

func (s *slowChecks) record(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.passed, func(_ string, at time.Time) bool { return time.Since(at) > downloadGrace })
	s.passed[address] = time.Now()
}

// passes returns when each member last completed a check.
func (s *slowChecks) passes() map[string]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.passed)
}

func (s *slowChecks) close() {
	for _, stop := range s.stops {
		stop()
	}
	s.running.Wait()
}

// checkSlowly is the gateway's [checkLoop].
func (g *gateway) checkSlowly(ctx context.Context, member prober.Endpoint, passed func()) {
	dial := func(dialCtx context.Context, _ string) (net.Conn, error) {
		conn, err := g.dial(dialCtx, member.Address)
		if err == nil {
			context.AfterFunc(ctx, func() { conn.Close() }) // gRPC would wait 5 s for a frozen member.
		}
		return conn, err
	}
	conn, err := grpc.NewClient("passthrough:///member", grpc.WithAuthority(member.ServerName),
		grpc.WithTransportCredentials(g.Credentials), grpc.WithContextDialer(dial))
	if err != nil {
		g.log.Error("cannot check a slow member", "endpoint", member.Address, "error", err)
		return
	}
	defer conn.Close()
	for {
		if _, err := membership.CheckQuorum(ctx, g.login.TokenConn(conn)); err == nil {
			passed()
		}
		select {
		case <-time.After(reviewInterval):
		case <-ctx.Done():
			return
		}
	}
}
