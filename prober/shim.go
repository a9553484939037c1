package prober

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const (
	// The search for a shim backs off from minShimSearch, or from minShimReconnect if there was one, as it is probably
	// just restarting.
	minShimSearch    = time.Second
	minShimReconnect = 100 * time.Millisecond
	maxShimSearch    = time.Minute
	// shimSearchDelay spares a client that lives for one call the connections.
	shimSearchDelay = 500 * time.Millisecond
	// shimSearchSpread is how much longer it can take for a member that is not in use.
	shimSearchSpread = 10 * time.Second
	// firstHeartbeatTimeout leaves time for a name lookup whose first DNS server is down.
	firstHeartbeatTimeout = 15 * time.Second
)

// shimAddresses returns where a member's shim may be: beside it, or inside it on the client port.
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

// shimFollower finds and follows the shim of one member.
type shimFollower struct {
	member *memberConn

	mu      sync.Mutex // Guards the following.
	pace    pace
	endPace context.CancelFunc // Ends the latest context of beginPace. May be nil.
}

// setPace has the stream opened anew, on the same connection.
func (f *shimFollower) setPace(p pace) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pace = p
	if f.endPace != nil {
		f.endPace()
	}
}

// beginPace returns the pace to ask for, and a context that ends when it changes. It ends the previous one.
func (f *shimFollower) beginPace(ctx context.Context) (context.Context, pace) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.endPace != nil {
		f.endPace()
	}
	ctx, f.endPace = context.WithCancel(ctx)
	return ctx, f.pace
}

// run delivers the heartbeats until ctx ends.
func (f *shimFollower) run(ctx context.Context, deliver func(event)) {
	listen := func(address string) bool { return f.listen(ctx, address, deliver) }
	addresses, retry := shimAddresses(f.member.endpoint), shimBackoff(minShimSearch)
	for ok := f.awaitSearch(ctx); ok; ok = sleep(ctx, retry.NextBackOff()) {
		if slices.ContainsFunc(addresses, listen) {
			deliver(shimClosed{})
			retry = shimBackoff(minShimReconnect)
		}
	}
}

// awaitSearch spreads the searches for the shims of unused members over time, because connections are most of what a
// starting fleet costs. It reports false if ctx has ended.
func (f *shimFollower) awaitSearch(ctx context.Context) bool {
	sleep(ctx, shimSearchDelay)
	if untilUsed, asked := f.beginPace(ctx); asked == sparse {
		sleep(untilUsed, rand.N(shimSearchSpread))
	}
	return ctx.Err() == nil
}

func shimBackoff(initial time.Duration) backoff.BackOff {
	return backoff.NewExponentialBackOff(backoff.WithInitialInterval(initial), backoff.WithMultiplier(2),
		backoff.WithRandomizationFactor(0.2), backoff.WithMaxInterval(maxShimSearch), backoff.WithMaxElapsedTime(0))
}

// listen follows the shim at one address until its stream ends or falls silent. It reports whether there was one.
func (f *shimFollower) listen(ctx context.Context, address string, deliver func(event)) (heard bool) {
	member := f.member
	var conn grpc.ClientConnInterface = member // A shim inside the member shares the connection of the checks.
	if e := member.endpoint; address != e.Address || e.Shim != "" {
		l, err := member.config.connect(address, e.ServerName)
		if err != nil {
			return false
		}
		defer l.Close()
		conn = l
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(firstHeartbeatTimeout, cancel)
	defer silence.Stop()
	for {
		stream, asked := f.beginPace(ctx)
		follow := healthsvc.Follow
		if asked == sparse {
			follow = healthsvc.FollowSparsely
		}
		_ = follow(stream, conn, func(report membership.Report, interval time.Duration) {
			heard = true
			silence.Reset(shimAbsentAfter)
			beat := heartbeat{shim: address, report: report, interval: interval}
			if interval > maxRegularInterval {
				beat.pace = asked
			}
			deliver(beat)
		})
		if paceChanged := stream.Err() != nil && ctx.Err() == nil; !paceChanged {
			return heard
		}
	}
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
