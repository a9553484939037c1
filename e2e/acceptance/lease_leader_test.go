//go:build acceptance

package acceptance

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

// shortTTL has clientv3 renew a lease every 2 s.
const shortTTL = 5 * time.Second

func (h *leaseHolder) expectAt(m *cluster.Member) {
	h.t.Helper()
	if got := h.member.Load(); got != m.ID() {
		h.t.Errorf("member %x has renewed the latest lease, want %s (%x)", got, m.Name, m.ID())
	}
}

func TestSingleRenewalsGoToTheLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const times = 10
		c := start(t, cluster.Config{})
		g := grpcGatewayStart(t, c)
		library, _ := viaLibrary.connect(t, c)
		lease := grantLease(t, library)
		json := newJSONClient(t, g.address, nil, false)
		for _, cli := range []*clientv3.Client{newClient(t, c.ClientConfig()), newOfficialClient(t, g.plainConfig())} {
			must(t, errorOf(cli.Put(t.Context(), "key", ""))) // The client knows the leader afterwards.
			for range times {
				must(t, errorOf(cli.KeepAliveOnce(t.Context(), clientv3.LeaseID(lease))))
				json.mustCall("/v3/lease/keepalive", fmt.Sprintf(`{"ID": "%d"}`, lease), `"TTL":"600"`)
			}
		}
		if got := metricOfMethod(t, sentMessages, "LeaseKeepAlive", leaderOf(t, c)); got != 4*times {
			t.Errorf("the leader has answered %d of %d renewals", got, 4*times)
		}
	})
}

func TestRenewalsFollowTheLeaderWithoutAnIncident(t *testing.T) {
	t.Parallel()
	for _, via := range []incidentEntry{throughLibrary, throughGateway} {
		t.Run(string(via), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startNearCluster(t, cluster.Config{})
				a := startIncidentApp(t, c, via, slog.LevelInfo)
				h := holdLeases(t, a.cli, 10, shortTTL)
				time.Sleep(shortTTL)
				before := len(logged.Parse(a.output()))
				for range 4 {
					next := followersOf(t, c)[0]
					must(t, c.Transfer(t.Context(), next))
					time.Sleep(shortTTL)
					h.expectAt(next)
				}
				time.Sleep(time.Minute)
				expectNoLoss(t, leaderOf(t, c), h)
				for _, line := range logged.Parse(a.output())[before:] {
					if line.Message != logged.NewLeader {
						t.Errorf("the log has more than the new leaders: %s", line.Text)
					}
				}
			})
		})
	}
}

// The client cannot reach the leader at first, so its stream begins at a follower.
func TestRenewalsGoToALeaderThatBecomesAvailable(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		leader := leaderOf(t, c)
		heal := injectFault(t, fault.RequestsLost, c, leader)
		h := holdLeases(t, viaLibrary.opener(t, c)(), 1, shortTTL)
		heal()
		time.Sleep(3 * shortTTL)
		h.expectAt(leader)
		expectNoLoss(t, leader, h)
	})
}

// The leader stays the same, so only a follower that cannot keep up brings the stream back.
func TestRenewalsReturnAfterTheLeaderWasOutOfReach(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startNearCluster(t, cluster.Config{})
		h, leader := holdLeases(t, via.opener(t, c)(), 1, shortTTL), leaderOf(t, c)
		heal := injectFault(t, fault.RepliesLost, c, leader)
		time.Sleep(2 * shortTTL)
		heal()
		time.Sleep(3 * shortTTL)
		if h.member.Load() == leader.ID() {
			t.Error("a single lease has returned to a leader that it had to leave")
		}
		h.add(2000, shortTTL)
		time.Sleep(shortTTL)
		h.expectAt(leader)
		expectNoLoss(t, leader, h)
	})
}

// A member forgets the simple tokens when it restarts. The stream's own member still knows them, and keeps the stream.
func TestRenewalsOutlastALeaderThatHasForgottenTheToken(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const length, maxTries = 5 * time.Minute, 15
		c := start(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		h := holdLeases(t, via.opener(t, c)(), 1, shortestTTL*time.Second)
		time.Sleep(shortTTL)
		next := followersOf(t, c)[0]
		injectFault(t, fault.Killed, c, next)()
		time.Sleep(settlingTime)

		must(t, c.Transfer(t.Context(), next))
		time.Sleep(length)
		expectNoLoss(t, next, h)
		if tries := metricOfMethod(t, startedCalls, "LeaseKeepAlive", next); tries == 0 || tries > maxTries {
			t.Errorf("the stream has tried the leader %d times in %v, want 1 to %d", tries, length, maxTries)
		}
	})
}

// The followers get no call with the client's token for longer than they keep an unused one.
func TestRenewalsFollowTheLeaderAfterTheLifetimeOfAnUnusedToken(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWithTokens(t, simpleTokens)
		h := holdLeases(t, via.opener(t, c)(), 1, shortTTL)
		time.Sleep(2 * tokenLifetime)
		next := followersOf(t, c)[0]
		must(t, c.Transfer(t.Context(), next))
		time.Sleep(shortTTL)
		h.expectAt(next)
	})
}

// A login costs a member up to 0.1 s of CPU, so hundreds at once would outlast the leases.
func TestManyClientsKeepTheirLeasesWhenTheLeaderIsLost(t *testing.T) {
	t.Parallel()
	for _, kind := range []fault.Kind{fault.Cut, fault.Killed} {
		t.Run(string(kind), func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				const clients, ttl = 300, 10 * time.Second
				c := startNearCluster(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
				open := via.opener(t, c)
				var holders []*leaseHolder
				for range clients {
					holders = append(holders, holdLeases(t, open(), 1, ttl))
				}
				time.Sleep(ttl / 2)

				survivors := followersOf(t, c)
				before := metricOfMethod(t, startedCalls, "Authenticate", survivors...)
				injectFault(t, kind, c, leaderOf(t, c))
				time.Sleep(ttl + 5*time.Second)
				expectNoLoss(t, survivors[0], holders...)
				if logins := metricOfMethod(t, startedCalls, "Authenticate", survivors...) - before; logins > 0 {
					t.Errorf("%d of %d clients have logged in again", logins, clients)
				}
			})
		})
	}
}

// The three connections have room for these streams, but that to the leader has not.
func TestKeepaliveStreamsLeaveRoomOnTheConnectionToTheLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithStreamLimit(t, false)
		conn := rawDial(t, grpcGatewayStart(t, c).address, nil)
		app := clientWithToken(t, conn, headerToken, "")
		var streams []*rawLease
		lease := grantLease(t, conn)
		for range 2 * streamLimit {
			streams = append(streams, &rawLease{client: app, id: lease})
		}
		for range 2 {
			for range 2 {
				for _, stream := range streams {
					must(t, stream.renew())
				}
			}
			must(t, errorOf(pb.NewKVClient(conn).Put(harnessContext(t, time.Second), &pb.PutRequest{Key: []byte("key")})))
			must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
			time.Sleep(time.Second)
		}
	})
}

// A partitioned leader goes on answering renewals for up to two election timeouts, and knows no lease that its successor has
// granted. The leases here are granted right after each election.
func TestDeposedLeaderEndsNoNewLease(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const elections = 30
		c := startNearCluster(t, cluster.Config{})
		h := holdLeases(t, via.opener(t, c)(), 1, time.Minute)
		for election := range elections {
			time.Sleep(5 * time.Second)
			h.add(1, time.Minute) // Its renewal brings the stream to the leader.
			heal := injectFault(t, fault.Cut, c, leaderOf(t, c))
			time.Sleep(500 * time.Millisecond)
			if election%2 == 0 {
				h.add(1, time.Minute) // clientv3 sends its first renewal up to half a second later.
			} else {
				must(t, errorOf(h.cli.KeepAliveOnce(t.Context(), clientv3.LeaseID(grantLease(t, h.cli.ActiveConnection())))))
			}
			heal()
		}
		expectNoLoss(t, leaderOf(t, c), h)
	})
}

// grantAtNextLeader returns as soon as a follower has seen the election, which can be before the old leader steps down.
func grantAtNextLeader(t *testing.T, follower *cluster.Member) clientv3.LeaseID {
	for {
		if lease, err := follower.Client().Grant(harnessContext(t, 20*time.Millisecond), 600); err == nil {
			return lease.ID
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func TestIdleClientTakesNoLeaseOfTheNextLeaderForGone(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const elections = 12
		c := startNearCluster(t, cluster.Config{})
		open := via.opener(t, c)
		asker, renewer := open(), open()
		for range elections {
			time.Sleep(10 * time.Second)
			follower := followersOf(t, c)[0]
			heal := injectFault(t, fault.Cut, c, leaderOf(t, c))
			lease := grantAtNextLeader(t, follower)
			if r, err := asker.TimeToLive(t.Context(), lease); err != nil || r.TTL < 0 {
				t.Errorf("TimeToLive: got %v and %v for a live lease", r, err)
			}
			if _, err := renewer.KeepAliveOnce(t.Context(), lease); err != nil {
				t.Errorf("KeepAliveOnce: %v", err)
			}
			heal()
		}
	})
}

// The follower has forwarded the call to the frozen leader, and would wait for it whoever is elected.
func TestTimeToLiveOutlastsAFrozenLeader(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startNearCluster(t, cluster.Config{})
		cli := via.opener(t, c)()
		lease, err := cli.Grant(t.Context(), 600)
		must(t, err)
		time.Sleep(30 * time.Second)
		defer injectFault(t, fault.Frozen, c, leaderOf(t, c))()
		if r, err := cli.TimeToLive(harnessContext(t, etcdRequestTimeout-time.Second), lease.ID); err != nil || r.TTL < 0 {
			t.Errorf("got %v and %v for a live lease", r, err)
		}
	})
}
