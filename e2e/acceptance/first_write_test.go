//go:build acceptance

package acceptance

import (
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// timeOnePut returns how long a command takes that starts, makes one Put and exits.
func timeOnePut(t *testing.T, c *cluster.Cluster, connect func(clientv3.Config) (*clientv3.Client, error)) time.Duration {
	t.Helper()
	began := time.Now()
	cli, err := connect(c.ClientConfig())
	must(t, err)
	must(t, putWithTimeout(t, cli, 10*time.Second))
	cli.Close()
	return time.Since(began)
}

func connectOurs(cfg clientv3.Config) (*clientv3.Client, error) { return client.New(cfg) }

func TestDistantCommandWithOnePutPaysOneRoundTripAtMost(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]cluster.Config{"plain": {}, "TLS": {TLS: true}, "passwords": {Auth: true}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, config)
				for _, rtt := range []time.Duration{150 * time.Millisecond, 250 * time.Millisecond, 600 * time.Millisecond} {
					setClientRTT(t, c, rtt)
					official, ours := timeOnePut(t, c, clientv3.New), timeOnePut(t, c, connectOurs)
					limit := official + rtt*3/2
					if t.Logf("at %v RTT: %v, and %v with the official client", rtt, ours, official); ours > limit {
						t.Errorf("want %v at most", limit)
					}
				}
			})
		})
	}
}

// The first rounds of checks miss their deadline, because the client does not know yet how long the members take.
func TestCommandWithOnePutIsFastWithDistantMembers(t *testing.T) {
	t.Parallel()
	for name, cutsFollower := range map[string]bool{"healthy": false, "a follower is cut off": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				for _, m := range c.Members() {
					must(t, c.SetPeerFault(m, cluster.Fault{Delay: 40 * time.Millisecond}))
				}
				setClientRTT(t, c, 40*time.Millisecond)
				official := meanTimeOfOfficialPut(t, c)
				if cutsFollower {
					injectFault(t, fault.Cut, c, followersOf(t, c)[0])
				}
				var ours time.Duration
				for range 20 {
					ours = max(ours, timeOnePut(t, c, connectOurs))
				}
				if t.Logf("the slowest took %v, and the official client %v on a healthy cluster", ours, official); ours > 2*official {
					t.Error("want at most twice as long")
				}
			})
		})
	}
}

// meanTimeOfOfficialPut gives each member a turn, because chance decides which one the official client reaches first.
func meanTimeOfOfficialPut(t *testing.T, c *cluster.Cluster) time.Duration {
	var sum time.Duration
	for _, m := range c.Members() {
		sum += timeOnePut(t, c, func(cfg clientv3.Config) (*clientv3.Client, error) {
			cfg.Endpoints = []string{m.Endpoint()}
			return clientv3.New(cfg)
		})
	}
	return sum / time.Duration(len(c.Members()))
}

// A cluster of one answers fastest. The official client's first write goes to any endpoint, so it strays in a third of the runs.
func TestFirstWritesOfDistantClientsDoNotGatherAtAStranger(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const commands = 90
		c, other := start(t, cluster.Config{}), start(t, cluster.Config{Members: 1})
		stranger := leaderOf(t, other)
		for _, m := range c.Members() {
			must(t, c.SetPeerFault(m, cluster.Fault{Delay: time.Millisecond}))
		}
		setClientRTT(t, c, 150*time.Millisecond)
		setClientRTT(t, other, 150*time.Millisecond)
		for range commands {
			timeOnePut(t, c, func(cfg clientv3.Config) (*clientv3.Client, error) {
				cfg.Endpoints = []string{cfg.Endpoints[0], cfg.Endpoints[1], stranger.Endpoint()}
				return connectOurs(cfg)
			})
		}
		r, err := stranger.Client().Get(t.Context(), "key")
		must(t, err)
		strayed := r.Header.Revision - 1
		if t.Logf("%d of %d writes went to the stranger", strayed, commands); strayed > commands*2/3 {
			t.Error("want about a third at most")
		}
	})
}

// A Put that went to a member before the election was over would never be answered.
func TestFirstPutOfACommandWaitsForAnElection(t *testing.T) {
	t.Parallel()
	for _, rtt := range []time.Duration{2 * time.Millisecond, 250 * time.Millisecond} {
		for _, loss := range memberLosses {
			t.Run(fmt.Sprint(loss, " at ", rtt), func(t *testing.T) {
				simulate(t, func(t *testing.T) {
					c := start(t, cluster.Config{TLS: true})
					setClientRTT(t, c, rtt)
					leader := leaderOf(t, c)
					injectFault(t, loss, c, leader)
					if loss == fault.Cut {
						must(t, c.SetClientFault(leader, cluster.Fault{})) // The former leader is the first to answer.
					}
					timeOnePut(t, c, connectOurs)
				})
			})
		}
	}
}

func TestFirstPutOfADistantCommandAvoidsAFollowerThatIsCutOff(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{TLS: true})
		injectFault(t, fault.Cut, c, followersOf(t, c)[0])
		for _, rtt := range []time.Duration{40 * time.Millisecond, 250 * time.Millisecond} {
			setClientRTT(t, c, rtt)
			for range 15 {
				timeOnePut(t, c, connectOurs)
			}
		}
	})
}

// etcd names its leader only after a login, which takes longer than the client's first round.
func TestWritesGoToTheLeaderSoonAfterASlowLogin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Auth: true, SlowDisks: true})
		for _, m := range c.Members() {
			must(t, m.SlowDisk(30*time.Millisecond))
		}
		cli, leader := newClient(t, c.ClientConfig()), leaderOf(t, c)
		time.Sleep(time.Second)
		for i := range 2 * len(c.Members()) {
			put, err := cli.Put(t.Context(), "key", "")
			if must(t, err); put.Header.MemberId != leader.ID() {
				t.Errorf("write %d went to the follower %x", i, put.Header.MemberId)
			}
		}
	})
}
