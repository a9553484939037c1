package client_test

import (
	"context"
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

var seeds = flag.Int("seeds", 20, "how many sequences of faults TestRandomFaults plays, besides those that it names")

// Whatever has happened to members, their clients are well 3 s after a majority is. Only a write that was sent earlier may
// still wait. -run 'TestRandomFaults/^7$' plays seed 7.
func TestRandomFaults(t *testing.T) {
	played := map[int]bool{
		44:   true,                         // A member returns in a round that spares it, and its stall must not become its RTT.
		1033: true, 1477: true, 1757: true, // A member with a wrong or silent shim fails.
		1129: true, 1359: true, 1502: true, // A deposed leader returns while it has writes or checks, and fails again.
	}
	for seed := range *seeds {
		played[seed] = true
	}
	for _, seed := range slices.Sorted(maps.Keys(played)) {
		shims := []func(*fakemember.Cluster){func(*fakemember.Cluster) {}, (*fakemember.Cluster).AddShims}[seed%2]
		t.Run(strconv.Itoa(seed), func(t *testing.T) { usingChanged(t, shims, faults{rand.New(rand.NewPCG(uint64(seed), 0))}.play) })
	}
}

type faults struct{ *rand.Rand }

func (r faults) play(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
	ctx, stop := context.WithCancel(t.Context())
	defer func() { stop(); time.Sleep(time.Second) }() // in which the goroutines end
	calls, well, longest, watched, endpoints := 0, 0, time.Duration(0), uint64(1), cli.Endpoints()
	var judgedFrom time.Time
	call := func() {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		c.Set(func() { calls++ })
		_, putErr := cli.Put(limited, "k", "v")
		written := time.Now()
		_, getErr := cli.Get(limited, "k")
		c.Set(func() {
			if began.Before(judgedFrom) {
				longest = max(longest, time.Since(written))
			} else if longest = max(longest, time.Since(began)); putErr == nil && getErr == nil {
				well++
			}
		})
	}
	go func() {
		for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
			go call()
			go call()
		}
	}()
	go func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if s, err := pb.NewWatchClient(cli.ActiveConnection()).Watch(ctx); err == nil && s.Send(&pb.WatchRequest{}) == nil {
				resp, _ := s.Recv()
				c.Set(func() { watched = max(1, resp.GetHeader().GetMemberId()) })
				_, _ = s.Recv()
			}
		}
	}()
	leader, known, astray := 0, true, 0 // astray: Puts to lost members before the leader was known
	for range 6 {
		cut, far, silent, wrong, first := r.IntN(5), r.IntN(9), r.IntN(6), r.IntN(6), r.IntN(5)/4
		known = known && cut != leader && far != leader && first <= leader
		for _, election := range []bool{cut == leader, false} {
			c.Set(func() {
				for i, m := range c.Members[:3] { // cut off from the others, or from us
					m.Lost, m.Unreachable, m.Silent, m.Wrong = election || i == cut || i == far, i == far, i == silent, i == wrong
				}
			})
			synctest.Wait()
			if election {
				time.Sleep(time.Duration(1+r.IntN(3)) * time.Second)
				leader = (leader + 1 + r.IntN(2)) % 3
				c.Elect(c.Members[leader])
			}
		}
		cli.SetEndpoints(endpoints[first:]...)
		time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
		if cut < 3 && far < 3 && cut != far || r.IntN(2) == 0 {
			continue // without a majority, or to the next fault at once
		}
		time.Sleep(3 * time.Second)
		if !known {
			_, astray = c.Puts()
		}
		known = far != leader && first <= leader
		c.Set(func() { longest, well, judgedFrom = 0, 0, time.Now() })
		time.Sleep(time.Second)
		puts, lost := c.Puts()
		c.Set(func() {
			if puts > calls || lost > astray || well < 4 || longest > 300*time.Millisecond || c.Members[watched-1].Lost {
				t.Errorf("%d Puts were sent %d times, %d to lost members; %d calls in a second went well, the longest took %v; the watch is at member %d", calls, puts, lost-astray, well, longest, watched)
			}
		})
	}
}
