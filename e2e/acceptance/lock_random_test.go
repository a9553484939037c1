//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// randomDuration varies the moment of a fault or call. Elections make a run unrepeatable anyway.
func randomDuration(below time.Duration) time.Duration { return rand.N(below) }

// turnCount counts the turns of all contenders, and those that began while another contender held the same lock.
type turnCount struct {
	mu            sync.Mutex
	holders       map[string]int
	turns, shared int
}

func (c *turnCount) hold(ctx context.Context, lock string, length time.Duration) {
	c.mu.Lock()
	if c.turns++; c.holders[lock] > 0 {
		c.shared++
	}
	c.holders[lock]++
	c.mu.Unlock()
	clock.Sleep(ctx, length)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holders[lock]--
}

// impatientContender takes a lock again and again. It repeats each call with the same lease, at random deadlines.
type impatientContender struct {
	random *rand.Rand
	rpc    lockRPC
	conn   *grpc.ClientConn
	lock   string
	lease  int64
	// overlaps lets a call go on for a while after the contender has turned to the next one, as when the cancellation
	// is late, or another thread has made the call.
	overlaps bool
}

func (c impatientContender) between(least, most time.Duration) time.Duration {
	return least + time.Duration(c.random.Int64N(int64(most-least)))
}

func (c impatientContender) run(ctx context.Context, count *turnCount) {
	for clock.Sleep(ctx, c.between(time.Millisecond, 100*time.Millisecond)) {
		release := c.tryToLock(ctx)
		if release == nil {
			continue
		}
		count.hold(ctx, c.lock, c.between(200*time.Millisecond, 1500*time.Millisecond))
		for within(ctx, c.between(100*time.Millisecond, 2*time.Second), release) != nil && clock.Sleep(ctx, 10*time.Millisecond) {
		}
	}
}

// tryToLock returns nil if the call has failed, or the contender has stopped waiting for it.
func (c impatientContender) tryToLock(ctx context.Context) releaseFunc {
	patience := c.between(100*time.Millisecond, 3*time.Second)
	deadline := patience
	if c.overlaps {
		deadline += c.between(0, time.Second)
	}
	outcome := make(chan releaseFunc, 1)
	go within(ctx, deadline, func(ctx context.Context) error {
		release, err := c.rpc.call(ctx, c.conn, c.lock, c.lease)
		if err != nil {
			release = nil
		}
		outcome <- release
		return nil
	})
	select {
	case release := <-outcome:
		return release
	case <-time.After(patience):
		return nil
	}
}

func TestLocksHaveOneHolderInRandomFaults(t *testing.T) {
	t.Parallel()
	const contenders, locks, faults, leastTurns = 9, 3, 30, 300
	for name, overlaps := range map[string]bool{"one call at a time": false, "overlapping calls": true} {
		t.Run(name, func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				c := start(t, cluster.Config{})
				conn, _ := via.connect(t, c)
				ctx, stop := context.WithCancel(t.Context())
				count := &turnCount{holders: map[string]int{}}
				var running sync.WaitGroup
				for i := range contenders {
					who := impatientContender{
						random: rand.New(rand.NewPCG(uint64(i), 1)), overlaps: overlaps,
						rpc: rpcOf(i), conn: conn, lock: fmt.Sprint(lockName, i%locks), lease: grantLease(t, conn),
					}
					running.Go(func() { who.run(ctx, count) })
				}
				injectRandomFaults(t, c, faults)
				stop()
				running.Wait()
				t.Logf("%d of %d turns had a second holder", count.shared, count.turns)
				if count.shared > 0 || count.turns < leastTurns {
					t.Errorf("want none, of at least %d", leastTurns)
				}
			})
		})
	}
}

// injectRandomFaults loses one member at a time, for 0.3 to 6 s. All of them end within the TTL of [grantLease].
func injectRandomFaults(t *testing.T, c *cluster.Cluster, faults int) {
	random := rand.New(rand.NewPCG(0, 0))
	for range faults {
		loss, member := memberLosses[random.IntN(len(memberLosses))], c.Members()[random.IntN(len(c.Members()))]
		heal := injectFault(t, loss, c, member)
		time.Sleep(300*time.Millisecond + time.Duration(random.Int64N(int64(5700*time.Millisecond))))
		heal()
		time.Sleep(3 * time.Second)
	}
}
