package prober

import (
	"context"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// The search for a shim backs off from minShimSearch, or from minShimReconnect if there was one, as it is probably
	// just restarting.
	minShimSearch    = time.Second
	minShimReconnect = 100 * time.Millisecond
	maxShimSearch    = time.Minute
	// shimSearchDelay spares a client that lives for one call the connections.
	shimSearchDelay = 500 * time.Millisecond
	// firstHeartbeatTimeout leaves time for a name lookup whose first DNS server is down.
	firstHeartbeatTimeout = 15 * time.Second
)

// shimAddresses returns where to look for a member's shim, in order. A configured address is the only one. Otherwise the
// shim may be beside the member on port 2378, or embedded in it on the client port. Through a load balancer, only the
// member itself is asked.
func shimAddresses(e Endpoint) []string {
	switch {
	case e.Shim != "":
		return []string{e.Shim}
	case e.Member != 0:
		return []string{e.Address} // A shim beside the member is off the path, and could be that of a twin cluster.
	}
	if parsed, err := endpoint.Parse(e.Address); err == nil && !parsed.IsSocket() {
		return []string{parsed.WithPort(endpoint.ShimPort).Address(), e.Address}
	}
	return []string{e.Address}
}

// followShim finds the member's shim, and delivers its heartbeats until ctx ends.
//
// The search begins after shimSearchDelay. The pause between two searches doubles from minShimSearch to maxShimSearch, and
// starts again from minShimReconnect when a shim that was found is lost. The search backs off because many members have no
// shim.
func (c *memberConn) followShim(ctx context.Context, deliver func(event)) {
	listen := func(address string) bool { return c.listen(ctx, address, deliver) }
	addresses, retry := shimAddresses(c.endpoint), shimBackoff(minShimSearch)
	for ok := sleep(ctx, shimSearchDelay); ok; ok = sleep(ctx, retry.NextBackOff()) {
		if slices.ContainsFunc(addresses, listen) {
			deliver(shimClosed{})
			retry = shimBackoff(minShimReconnect)
		}
	}
}

func shimBackoff(initial time.Duration) backoff.BackOff {
	return backoff.NewExponentialBackOff(backoff.WithInitialInterval(initial), backoff.WithMultiplier(2),
		backoff.WithRandomizationFactor(0.2), backoff.WithMaxInterval(maxShimSearch), backoff.WithMaxElapsedTime(0))
}

// listen follows the shim at one address until its stream ends or falls silent. It reports whether there was one.
func (c *memberConn) listen(ctx context.Context, address string, deliver func(event)) (heard bool) {
	var conn grpc.ClientConnInterface = c // A shim inside the member shares the connection of the checks.
	if e := c.endpoint; address != e.Address || e.Shim != "" {
		l, err := c.config.connect(address, e.ServerName)
		if err != nil {
			return false
		}
		defer l.Close()
		conn = l
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.endHeartbeats.Store(&cancel)
	silence := time.AfterFunc(firstHeartbeatTimeout, cancel)
	defer silence.Stop()
	_ = healthsvc.Follow(ctx, conn, func(report membership.Report, interval time.Duration) {
		heard = true
		silence.Reset(timing.Memory)
		deliver(heartbeat{Shim: address, Report: report, Interval: interval})
	})
	return heard
}

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
