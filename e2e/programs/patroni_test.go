//go:build acceptance && linux

package programs

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

const (
	// patroniLoop is the default of loop_wait. An idle Patroni renews its lease that often.
	patroniLoop = 10 * time.Second

	// pastPatroniLease outlasts the ttl of the page's configuration, which is 30 s.
	pastPatroniLease = 35 * time.Second
)

func TestPatroni3(t *testing.T) {
	compare(t, patroni3(t).program())
}

func TestPatroni4(t *testing.T) {
	prog := patroni4(t).program()
	prog.extra = []disruption{{name: "leader-crash", hitsLeader: true, elects: true, inject: func(p *pair) {
		must(p, fault.Killed.InjectFor(p.Context(), p.cluster, p.target, patroniLoop))
	}}}
	// The watch ends, and each of Patroni's two threads can meet the rejection.
	prog.loginErrors = []string{"watchprefix failed", "Invalid auth token", "Invalid auth token"}
	compare(t, prog)
}

func (r patroniRelease) program() program {
	return program{
		start: func(in *instance) {
			if in.isDirect() {
				r.start(in, useProxies...) // Otherwise it would take a random member instead of the target.
			} else {
				r.start(in)
			}
			in.startFeed(reloadInterval) // Each change makes Patroni run its loop, which renews the lease.
		},
		cluster:       r.cluster,
		gateways:      (*stage).patroniGateways,
		stream:        "Watch",
		cutLength:     2 * patroniLoop,
		failoverLimit: slowFailover,
		short:         []string{"follower-cut"},
	}
}

// Each member expires a token by itself, so those that Patroni does not use forget it. Patroni does not log in
// again when a renewal is refused, but demotes its primary.
func TestPatroniWithAnOldTokenSurvivesStalls(t *testing.T) {
	release := patroni3(t)
	t.Parallel()
	const tokenTTL = 30 * time.Second // The gateway extends tokens every 20 s.
	runs := 3
	if testing.Short() {
		runs = 1
	}
	for run := range runs {
		t.Run(strconv.Itoa(run+1), func(t *testing.T) {
			t.Parallel()
			idle := program{stream: "Watch", gateways: (*stage).patroniGateways, start: func(in *instance) { release.start(in, useProxies...) }}
			idle.cluster = cluster.Config{Auth: true, EtcdFlags: []string{"--auth-token-ttl", fmt.Sprint(tokenTTL.Seconds())}}
			p := startPair(t, idle)
			time.Sleep(tokenTTL + 2*time.Second) // etcd looks for expired tokens once a second.
			_, behind := p.play(func(p *pair) {
				for _, m := range p.cluster.Members() {
					p.stall(m)
					p.gateway.awaitHealthy()
					time.Sleep(aftermath) // The gateway tolerates a stall that follows an ejection at once.
				}
				time.Sleep(patroniLoop)
			})
			if len(behind.failures) > 0 || len(behind.losses) > 0 {
				t.Error("want no failure and no loss through the gateway")
			}
		})
	}
}

// Each gateway is down in turn, for longer than Patroni's lease lasts. Patroni replaces its hosts with the member list
// at each move, and must still find the other gateway. A partition must then cost it as little as without a restart.
func TestPatroniStaysProtectedAfterItsGatewaysRestart(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, tt := range []struct {
		name       string
		release    func(testing.TB) patroniRelease
		hasSockets bool
	}{
		{"3-by-hand", patroni3, false},
		{"3-socket-units", patroni3, true},
		{"4-socket-units", patroni4, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			release := tt.release(t)
			t.Parallel()
			p := &pair{stage: newStage(t, release.cluster), program: release.program()}
			gateways := p.patroniGateways()
			for _, g := range gateways {
				if tt.hasSockets {
					g.holdSocket()
				}
				g.start()
			}
			p.behind = p.newInstance("behind", p.gateway.address)
			p.program.start(p.behind)
			// Patroni begins with either gateway. That one stops first, so that Patroni has to move twice.
			if currentHost(p.behind) != gateways[0].address {
				slices.Reverse(gateways)
			}
			// This control shows that the outage is long enough to demote a Patroni that has no other gateway.
			single := p.newInstance("single", p.gateway.address)
			release.start(single, slices.Concat(useProxies, []string{pageHosts, gateways[0].address})...)

			began := time.Now()
			for i, g := range gateways {
				g.process.Stop(setupTimeout)
				time.Sleep(pastPatroniLease)
				if host, other := currentHost(p.behind), gateways[1-i]; host != other.address {
					t.Errorf("Patroni uses %s, want the other gateway at %s", host, other.address)
				}
				g.start()
				time.Sleep(aftermath)
				single.process.Kill() // It has had its outage, and its watch would be mistaken for the other's.
			}
			restarts := p.behind.measure(began, time.Now())
			t.Logf("restarts: %v", restarts)
			if len(restarts.losses) > 0 {
				t.Fatal("want no loss in the restarts")
			}
			if !wasDemoted(single) {
				t.Error("Patroni has kept its primary with one gateway, so the page's advice is needless")
			}

			p.behind.startFeed(reloadInterval)
			cut := p.cutTheWatchedFollower()
			t.Logf("follower-cut: %v", cut)
			if len(cut.failures) > 0 || len(cut.losses) > 0 || cut.longestWait() >= p.program.failoverLimit {
				t.Errorf("want no failure, no loss, and waits under %v", p.program.failoverLimit)
			}
		})
	}
}

// cutTheWatchedFollower makes the member with the cluster's only watch a follower, and cuts it off. It returns
// what that has cost the instance behind the gateway. The pair needs no direct instance.
func (p *pair) cutTheWatchedFollower() figures {
	p.await("a follower has the only watch", func() bool {
		watched := slices.DeleteFunc(p.cluster.Members(), func(m *cluster.Member) bool { return p.hasStreams(m, 0) })
		if len(watched) != 1 {
			return false
		}
		p.target = watched[0]
		p.setRole(false)
		settled := time.Now()
		p.await("the instance works", func() bool { return p.behind.worksSince(settled) })
		return p.leader() != p.target && p.hasStreams(p.target, 1)
	})
	began := time.Now()
	p.cut()
	time.Sleep(aftermath)
	return p.behind.measure(began, time.Now())
}
