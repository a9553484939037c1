//go:build acceptance && linux

package programs

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

const (
	// pastEntries is more than a test writes after its restore, so etcd holds the old tokens to the end.
	pastEntries = 5000

	// restoreOutage is how long the members stay down before they are restored and started.
	restoreOutage = 2 * time.Second

	// restoreLimit is how soon after the quorum's return a program has to work through the gateway.
	restoreLimit = 5 * time.Second
)

// After a restore, etcd neither accepts nor rejects Patroni's simple token, and Patroni logs in again only after a rejection.
//
// The restore comes between two renewals of the lease. Unlike Patroni 4, Debian's 3.0.2 demotes its primary if a renewal is
// rejected before another call has made it log in.
func TestPatroniKeepsItsPrimaryInARestore(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	t.Run("3", func(t *testing.T) { restoreUnderPatroni(t, patroni3(t), useProxies...) })
	t.Run("4", func(t *testing.T) { restoreUnderPatroni(t, patroni4(t)) })
}

func restoreUnderPatroni(t *testing.T, release patroniRelease, edits ...string) {
	t.Parallel()
	release.cluster.Auth = true
	s := newStage(t, release.cluster)
	must(t, fault.GivePast(s.setupContext(), s.cluster, pastEntries))
	for _, g := range s.patroniGateways() {
		g.start()
	}
	behind, direct := s.newInstance("behind", s.gateway.address), s.newInstance("direct", hostPorts(s.cluster.Members())...)
	instances := []*instance{behind, direct}
	for _, in := range instances {
		release.start(in, edits...)
		in.startFeed(reloadInterval)
	}
	for _, in := range instances {
		if !in.followsFeed() {
			t.Fatalf("%s does not work before the restore", in.name)
		}
	}

	quorumAt := s.restore()
	for _, in := range instances {
		in.resumeFeed(reloadInterval)
	}
	time.Sleep(pastPatroniLease)
	ended := time.Now()
	ofBehind, ofDirect := behind.measure(quorumAt, ended), direct.measure(quorumAt, ended)
	t.Logf("direct:  %v", ofDirect)
	t.Logf("gateway: %v", ofBehind)
	if len(ofBehind.losses) > 0 || ofBehind.longestWait() > restoreLimit {
		t.Errorf("through the gateway, want no loss, and waits of at most %v from the quorum on", restoreLimit)
	}
	if !wasDemoted(direct) {
		t.Error("the direct instance has kept its primary, so etcd has not held its token")
	}
}

// restore kills all members, and restores them from a current snapshot with a higher revision and a new cluster ID.
// It returns the time at which the cluster had a leader again.
func (s *stage) restore() (quorumAt time.Time) {
	ctx := s.setupContext()
	snapshot, err := s.cluster.Snapshot(ctx)
	must(s, err)
	fault.KillAll(s.cluster)
	time.Sleep(restoreOutage)

	// Restore waits for a login at every member, which can take seconds longer than the quorum.
	var restoring sync.WaitGroup
	s.Cleanup(restoring.Wait)
	restoring.Go(func() {
		if err := s.cluster.Restore(ctx, snapshot, cluster.RestoreOptions{BumpRevision: 1_000_000_000, NewClusterID: true}); err != nil {
			s.Error(err)
		}
	})
	s.await("the restored cluster has a leader", func() bool { return s.hasLeader(ctx) })
	quorumAt = time.Now()
	s.admin.Close()
	s.connectAdmin() // The feeds must not depend on what becomes of an old token.
	return quorumAt
}

// hasLeader reads the members' metrics, which need no token.
func (s *stage) hasLeader(ctx context.Context) bool {
	return slices.ContainsFunc(s.cluster.Members(), func(m *cluster.Member) bool {
		value, err := m.Metric(ctx, "etcd_server_has_leader")
		return err == nil && value == 1
	})
}
