//go:build acceptance && linux

package programs

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// bootLimit is how soon after etcd's return Patroni has to reach it. Patroni pauses for 5 s between its attempts, and
// one that is under way can take its retry_timeout of 10 s.
const bootLimit = 15 * time.Second

func forBothPatronis(t *testing.T, test func(*stage, patroniRelease)) {
	skipIfShort(t)
	t.Parallel()
	for name, find := range map[string]func(testing.TB) patroniRelease{"3": patroni3, "4": patroni4} {
		t.Run(name, func(t *testing.T) {
			release := find(t)
			t.Parallel()
			test(newStage(t, release.cluster), release)
		})
	}
}

// After a power cut, a database host can be up before etcd. With use_proxies, Patroni would exit.
func TestPatroniWaitsForEtcdAtBoot(t *testing.T) {
	forBothPatronis(t, func(s *stage, release patroniRelease) {
		fault.KillAll(s.cluster)
		for _, g := range s.patroniGateways() {
			g.holdSocket()
			g.launch()
		}
		instances := []*instance{s.newInstance("behind", s.gateway.address), s.newInstance("direct", hostPorts(s.cluster.Members())...)}
		for _, in := range instances {
			release.launch(in)
		}
		for _, in := range instances {
			awaitPatroniLog(in, "waiting on etcd")
		}

		must(s, fault.StartAll(s.setupContext(), s.cluster))
		quorumAt := time.Now()
		for _, in := range instances {
			awaitPatroniLog(in, "Selected new etcd server")
		}
		waited := time.Since(quorumAt)
		s.Logf("both have reached etcd after %.1f s", waited.Seconds())
		if waited > bootLimit {
			s.Errorf("want at most %v", bootLimit)
		}
		for _, in := range instances {
			awaitPrimary(in)
		}
	})
}

// The first gateway refuses connections, and so does the direct instance's first member. With use_proxies, Patroni and
// patronictl would try no other host.
func TestPatroniStartsWithoutItsFirstHost(t *testing.T) {
	forBothPatronis(t, func(s *stage, release patroniRelease) {
		gateways := s.patroniGateways()
		gateways[1].start()
		members := s.cluster.Members()
		check := func(in *instance) {
			home := release.launch(in)
			awaitPrimary(in)
			list := s.spawn("patronictl of "+in.name, release.command(home, "patronictl", "-c", "patroni.yml", "list"))
			s.await("patronictl ends", func() bool { return hasExited(list) })
			if list.ExitCode() != 0 || !strings.Contains(list.Output(), "Leader") {
				s.Errorf("patronictl of %s has not listed the leader", in.name)
			}
		}
		behind := s.newInstance("behind", s.gateway.address)
		check(behind)

		// The gateway that was missing at the start must serve as the fallback later.
		behind.startFeed(reloadInterval)
		gateways[0].start()
		gateways[1].process.Kill()
		// The feed goes on, because Patroni 3 shows a change that falls into one of its cycles only at the next, 10 s later.
		behind.stopFeed()
		lastBefore := behind.feed.version
		behind.resumeFeed(reloadInterval)
		hasMoved := holdsWithin(s.Context(), patience, func() bool { return behind.seen() > lastBefore })
		if behind.stopFeed(); !hasMoved || wasDemoted(behind) {
			s.Error("Patroni has not moved to its first gateway")
		}

		members[0].Etcd().Stop(setupTimeout)
		check(s.newInstance("direct", hostPorts(members)...))
	})
}
