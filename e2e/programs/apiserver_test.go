//go:build acceptance && linux

package programs

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The tests of kube-apiserver are not parallel, because its start takes all the CPU time of a small machine.

const (
	// gatewayDowntime is how long a gateway is down in a restart. It equals the deadline by which the scheduler has to renew its lease.
	gatewayDowntime = 10 * time.Second

	// reconnectTime outlasts gRPC's backoff after gatewayDowntime, which is at most 8 s.
	reconnectTime = 10 * time.Second
)

// The direct API server has only the local member, as kubeadm sets it up. That member is cut off.
func TestAPIServerOutlastsACutOfItsMember(t *testing.T) {
	program := setting(t, "QUORUMWISE_APISERVER")
	skipIfShort(t)
	for _, f := range disruptions {
		if !f.cuts {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			repeatInDoubt(t, func(t *testing.T) error {
				p := newControlPlane(t)
				p.direct = p.newInstance("direct", hostPorts([]*cluster.Member{p.target})...)
				p.startAPIServers(program, p.direct, p.behind)
				p.gatherWatches(f.hitsLeader)
				direct, behind := p.play(f.inject)
				return p.judge(f, direct, behind)
			})
		})
	}
}

// The watch can be at either gateway, so both restart in turn. An API server with only the first gateway is the control.
func TestAPIServerOutlastsRestartsOfItsGateways(t *testing.T) {
	program := setting(t, "QUORUMWISE_APISERVER")
	skipIfShort(t)
	repeatInDoubt(t, func(t *testing.T) error {
		p := newControlPlane(t)
		single := p.newInstance("single", p.gateway.address)
		p.startAPIServers(program, single, p.behind)

		began := time.Now()
		for _, g := range []*gateway{p.gateway, p.secondGateway} {
			g.process.Stop(setupTimeout)
			time.Sleep(gatewayDowntime)
			g.start()
			time.Sleep(reconnectTime)
		}
		ended := time.Now()
		withTwo := p.behind.measure(began, ended)
		withOne := single.measure(began, ended)
		t.Logf("one gateway:  %v", withOne)
		t.Logf("two gateways: %v", withTwo)

		if len(withOne.losses) > 0 {
			t.Error("want the API server with one gateway to recover")
		}
		if withOne.waits[changes] < gatewayDowntime {
			t.Errorf("with one gateway, the watch was silent for only %v, so the restart has missed it", withOne.waits[changes])
		}
		if len(withTwo.failures) > 0 || len(withTwo.losses) > 0 {
			t.Error("want no failure and no loss with two gateways")
		}
		if withTwo.longestWait() >= slowFailover {
			return fmt.Errorf("a wait of %v with two gateways, want under %v", withTwo.longestWait(), slowFailover)
		}
		return nil
	})
}

// newControlPlane starts etcd with mutual TLS, and the gateways of the target's host. The instance behind lists both.
func newControlPlane(t *testing.T) *pair {
	p := &pair{stage: newStage(t, cluster.Config{TLS: true}), program: program{cutLength: 20 * time.Second, failoverLimit: slowFailover}}
	p.target = p.cluster.Members()[2]
	p.startStaticPods(p.target)
	p.behind = p.newInstance("behind", p.gateway.address, p.secondGateway.address)
	return p
}

// startAPIServers returns when all instances do their work.
func (s *stage) startAPIServers(program string, instances ...*instance) {
	var servers []*apiServer
	for _, in := range instances {
		servers = append(servers, launchAPIServer(in, program))
	}
	for _, a := range servers {
		a.startWork()
	}
}

// gatherWatches returns when the target has its role and all watches, and both instances work. The gateways spread the
// API server's many watches over the members, so a cut would otherwise often miss the one that is measured. They spread
// them again only 15 s after the other members have returned.
func (p *pair) gatherWatches(leads bool) {
	p.await("the target has all watches and its role", func() bool {
		p.setRole(leads)
		// The gateways reach the other members at their advertised URLs, and so on the paths of the clients.
		p.setFaultAtOthers(cluster.ClientHost, cluster.Fault{Drop: true})
		time.Sleep(slowFailover) // The other members hear of the streams that have left only after the repair.
		p.setFaultAtOthers(cluster.ClientHost, cluster.Fault{})
		p.awaitHealthyGateways()
		// A write that the steering has held up takes up to 7 s to fail, which must not count against the fault.
		settled := time.Now()
		p.await("both instances work", func() bool { return p.direct.worksSince(settled) && p.behind.worksSince(settled) })
		hasWatches := func(m *cluster.Member) bool { return p.streams(m, "Watch") > 0 }
		gathered := holdsWithin(p.Context(), slowFailover, func() bool { return !slices.ContainsFunc(p.others(p.target), hasWatches) })
		return gathered && (p.leader() == p.target) == leads
	})
}
