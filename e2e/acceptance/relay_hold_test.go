//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// These tests are about writes in flight on a relayed connection when its member is left.

// relayTo starts a relay that prefers a member.
func relayTo(t *testing.T, c *cluster.Cluster, m *cluster.Member) *gatewayRun {
	g := gatewayStart(t, c, append([]string{m.Endpoint()}, c.Endpoints()...), "--grpc=false", "--prefer=first")
	g.awaitHealthy()
	return g
}

func TestRelayedWriteOverwritesNoLaterOne(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const writers = 8
		c := start(t, cluster.Config{})
		follower := followersOf(t, c)[0]
		g := relayTo(t, c, follower)
		expectNoOverwriteInACut(t, c, follower, g.connectTo(follower), writers)
		g.requireEjection()
	})
}

// keepResending writes new keys through a gateway, and repeats a write whose connection has ended, as jetcd does.
func keepResending(t *testing.T, g *gatewayRun) (stop func()) {
	conn := rawDial(t, g.address, nil, grpc.WithDefaultServiceConfig(resendPolicy))
	running, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	for writer := range 8 {
		writing.Go(func() {
			for i := 0; clock.Sleep(running, time.Duration(writer+1)*time.Millisecond); i++ {
				if err := rawPut(harnessContext(t, setupTimeout), conn, fmt.Sprint("once/", writer, "/", i)); err != nil {
					t.Errorf("write %d of writer %d: %v", i, writer, err)
				}
			}
		})
	}
	time.Sleep(300 * time.Millisecond)
	return func() {
		cancel()
		writing.Wait()
	}
}

func TestRelayHasNoWriteAppliedTwiceAtAFrozenFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		follower := followersOf(t, c)[0]
		g := relayTo(t, c, follower)
		setPeerRTT(t, c, 20*time.Millisecond)
		stop := keepResending(t, g)
		heal := injectFault(t, fault.Frozen, c, follower)
		time.Sleep(shortLoss)
		heal()
		time.Sleep(time.Second)
		stop()
		g.requireEjection()
		expectEachKeyWrittenOnce(t, c)
	})
}

func TestRelayHasNoWriteAppliedTwiceInADrain(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3, ShimFlags: []string{"--drain-time=1m"}})
		follower := followersOf(t, c)[0]
		g := relayTo(t, c, follower)
		setPeerRTT(t, c, 20*time.Millisecond)
		stop := keepResending(t, g)
		follower.Shim().Signal(syscall.SIGTERM)
		g.await("/metrics", `state="excluded"} 1`, 2) // The member's state, and the connection that has left it.
		time.Sleep(time.Second)
		stop()
		expectEachKeyWrittenOnce(t, c)
	})
}
