//go:build acceptance && linux

package programs

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// Patroni 4 rejects a response or a watch message whose raft term is older than one that it has seen. It then tries
// another host, which does not help if each gateway chooses the same member.
//
// The cluster has no passwords, because a login is a raft entry, and any entry ends the old term.
func TestPatroniSeesNoOldRaftTerm(t *testing.T) {
	release := patroni4(t)
	skipIfShort(t)
	t.Parallel()
	s := newStage(t, cluster.Config{EtcdFlags: []string{"--snapshot-catchup-entries=10"}})
	// Each gateway advertises only itself, which is the harder case: Patroni then retries at the same gateway.
	gateways := []*gateway{s.gateway.advertising(), s.secondGateway.advertising()}
	for _, g := range gateways {
		g.start()
	}
	withList, withProxies := s.newInstance("member-list", s.gateway.address), s.newInstance("use_proxies", s.gateway.address)
	release.start(withList)
	release.start(withProxies, useProxies...)
	direct := s.newInstance("direct", hostPorts(s.cluster.Members())...)
	release.start(direct, useProxies...) // It stays with the first member.
	instances := []*instance{withList, withProxies, direct}

	// Patroni itself writes now and then, so a round counts only if the old term has outlasted it.
	stale := s.cluster.Members()[2]
	const rounds = 6
	for range rounds {
		s.await("an old term outlasts a restart of both gateways", func() bool {
			if !s.reportsOldTerm(stale) {
				s.missElection(stale, instances)
			}
			for _, g := range gateways {
				g.process.Stop(setupTimeout)
				g.start()
				time.Sleep(time.Second) // Patroni reads its keys again, and opens a new watch.
			}
			return s.reportsOldTerm(stale)
		})
	}
	for _, in := range instances {
		if n := strings.Count(in.process.Output(), "StaleEtcdNode"); n > 0 {
			t.Errorf("%s has logged %d errors about an old term, want none", in.name, n)
		}
		if !in.followsFeed() || wasDemoted(in) {
			t.Errorf("%s has lost its watch or its primary", in.name)
		}
	}
}

// missElection cuts a member off until it needs a snapshot, and until the instances have seen a new term. A member
// reports the term of the last entry that it has applied, which a snapshot does not change.
func (s *stage) missElection(m *cluster.Member, instances []*instance) {
	others := s.others(m)
	must(s, s.cluster.Transfer(s.setupContext(), others[0]))
	heal := s.inject(fault.Cut, m)
	const pastLog = 300 // etcd trims its log every 100 entries.
	for range pastLog {
		_, err := others[0].Client().Put(s.setupContext(), "filler", "")
		must(s, err)
	}
	must(s, s.cluster.Transfer(s.setupContext(), others[1]))
	for _, in := range instances {
		if !in.followsFeed() {
			s.Fatalf("%s does not work while %s is cut off", in.name, m.Name)
		}
	}
	must(s, heal())
	s.gateway.awaitHealthy()
}

func (s *stage) reportsOldTerm(m *cluster.Member) bool {
	term := func(m *cluster.Member) uint64 {
		resp, err := m.Client().Get(s.setupContext(), "term")
		must(s, err)
		return resp.Header.RaftTerm
	}
	return term(m) < term(s.others(m)[0])
}
