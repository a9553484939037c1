//go:build acceptance

package acceptance

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// forgetFlows drops all further packets of the clients' open connections, as a NAT does that has lost its state.
func forgetFlows(t *testing.T) {
	if bubble == nil {
		t.Skip("only the simulated network has a NAT")
	}
	bubble.network.ForgetConnections(cluster.ClientHost)
}

// rareCall is one kind of call of an application that is mostly idle.
type rareCall func(context.Context, *clientv3.Client) error

func TestOnlyTheFirstCallFailsAfterANATForgets(t *testing.T) {
	t.Parallel()
	const calls, interval, deadline = 6, 16 * time.Second, 1500 * time.Millisecond
	get := func(opts ...clientv3.OpOption) rareCall {
		return func(ctx context.Context, cli *clientv3.Client) error {
			_, err := cli.Get(ctx, "key", opts...)
			return err
		}
	}
	put := func(ctx context.Context, cli *clientv3.Client) error {
		_, err := cli.Put(ctx, "key", "")
		return err
	}
	for name, call := range map[string]rareCall{"Put": put, "Get": get(), "list": get(clientv3.WithPrefix()), "serializable Get": get(clientv3.WithSerializable())} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				// The clients differ in how long after the loss their first call comes.
				var calling sync.WaitGroup
				defer calling.Wait()
				for delay := 100 * time.Millisecond; delay < interval; delay += 2 * time.Second {
					cli := newClient(t, withOwnDialer(c, dialTCP))
					calling.Go(func() {
						time.Sleep(delay)
						failed := failedCalls(t.Context(), cli, call, calls, interval, deadline)
						t.Logf("first call %v after the loss: the calls %v fail", delay, failed)
						if slices.ContainsFunc(failed, func(number int) bool { return number != 1 }) {
							t.Error("want no failure but that of call 1")
						}
					})
				}
				time.Sleep(interval)
				forgetFlows(t)
			})
		})
	}
}

// failedCalls makes the calls with the numbers 0 to last, and returns the numbers of those that fail.
func failedCalls(ctx context.Context, cli *clientv3.Client, call rareCall, last int, interval, deadline time.Duration) (failed []int) {
	ticks := time.NewTicker(interval)
	defer ticks.Stop()
	for number := 0; ; number++ {
		limited, cancel := context.WithTimeout(ctx, deadline)
		if call(limited, cli) != nil {
			failed = append(failed, number)
		}
		if cancel(); number == last {
			return failed
		}
		<-ticks.C
	}
}

func TestQuietWatchLeavesAConnectionThatANATHasForgotten(t *testing.T) {
	t.Parallel()
	const clients, maxSilence = 24, 15 * time.Second
	for name, cfg := range map[string]cluster.Config{
		"list":                               {},
		"shims":                              {Shims: 3},
		"DNS":                                {Topology: cluster.DNS},
		"load balancer":                      {Topology: cluster.OnlyBalancer},
		"only member":                        {Members: 1},
		"only member behind a load balancer": {Members: 1, Topology: cluster.Balancer},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cfg)
				// The clients differ in their age, and so in the phase of their timers.
				var watches []clientv3.WatchChan
				for range clients {
					watches = append(watches, newClient(t, withOwnDialer(c, dialTCP)).Watch(t.Context(), "key"))
					time.Sleep(1100 * time.Millisecond)
				}
				forgetFlows(t)
				silences := silencesUntilAPut(t, c, watches)
				if t.Logf("the watches are silent for %v", silences); slices.Max(silences) > maxSilence {
					t.Errorf("want at most %v", maxSilence)
				}
			})
		})
	}
}

// silencesUntilAPut writes the watched key, and returns how long each watch takes to deliver that.
func silencesUntilAPut(t *testing.T, c *cluster.Cluster, watches []clientv3.WatchChan) []time.Duration {
	began, silences := time.Now(), make([]time.Duration, len(watches))
	_, err := leaderOf(t, c).Client().Put(t.Context(), "key", "")
	must(t, err)
	var waiting sync.WaitGroup
	for i, events := range watches {
		waiting.Go(func() {
			select {
			case r := <-events:
				if len(r.Events) != 1 {
					t.Errorf("watch %d got %v (%v), want the event", i, r.Events, r.Err())
				}
			case <-time.After(setupTimeout):
			}
			silences[i] = time.Since(began).Round(100 * time.Millisecond)
		})
	}
	waiting.Wait()
	return silences
}
