//go:build acceptance && linux

package maintenance

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

const (
	// restarts is how often a site's leader or gateway is restarted for one figure.
	restarts = 8

	countHandovers = "journalctl --unit quorumshim | grep -c 'handed over the leadership' || true"
)

func TestRestartsAndRemoval(t *testing.T) {
	for _, setup := range []setup{plain, secure} {
		t.Run(string(setup), func(t *testing.T) {
			s := newSite(t, setup)
			s.install()
			s.checkLeaderRestarts()
			s.checkShimRestart()
			s.checkGatewayRestarts()
			s.checkRestartOfAllMembers()
			s.checkRemoval()
		})
	}
}

// expectHandover requires that the member's shim hands over the leadership during an action. A restart without that
// fails a write only now and then, so the applications alone would not always show it.
func (h *host) expectHandover(action func()) {
	before, err := strconv.Atoi(h.run(countHandovers))
	must(h.t, err)
	action()
	h.expect(countHandovers, strconv.Itoa(before+1))
}

func (s *site) checkLeaderRestarts() {
	s.underLoad(fmt.Sprint(restarts, " restarts of the leader"), everyone, func() {
		for range restarts {
			leader := s.leader()
			leader.expectHandover(func() { leader.run("systemctl restart etcd") })
			s.settle()
		}
	}).expectNoLoss(s.t)
}

func (s *site) checkShimRestart() {
	leader := s.leader()
	s.underLoad("a restart of the leader's shim", everyone, func() {
		leader.run("systemctl restart quorumshim")
		s.settle()
	}).expectNoLoss(s.t)
	if s.leader() != leader {
		s.t.Error("a restart of the shim alone has moved the leadership")
	}
}

// The service keeps streams open, which must not hold up the stop.
func (s *site) checkGatewayRestarts() {
	const maxWait = 300 * time.Millisecond
	var began []time.Time
	all := s.underLoad(fmt.Sprint(restarts, " restarts of the gateway"), []role{directWriter, gatewayWriter, gatewayService}, func() {
		for range restarts {
			began = append(began, time.Now())
			s.app.run("systemctl restart quorumshim-gateway")
			time.Sleep(2 * time.Second)
		}
	})
	all.expectNoLoss(s.t)
	var waits []time.Duration
	for _, at := range began {
		waits = append(waits, outcomeOf(all[gatewayWriter].records, at, at.Add(2*time.Second)).longestCall.Round(time.Millisecond))
	}
	slices.Sort(waits)
	s.t.Logf("the longest call in each restart of the gateway: %v", waits)
	// The median is judged, because four hosts share this machine's cores and disk.
	if median := waits[len(waits)/2]; median > maxWait {
		s.t.Errorf("calls wait %v in a restart of the gateway, want at most %v", median, maxWait)
	}
}

func (s *site) checkRestartOfAllMembers() {
	// The shims drain for 5 s, and etcd's last leader tries for up to 7 s to transfer its leadership.
	const maxStop = 14 * time.Second
	began := time.Now()
	var stopping sync.WaitGroup
	for _, m := range s.members {
		stopping.Go(func() {
			m.expect("systemctl stop etcd; systemctl show --value --property Result quorumshim", "success")
		})
	}
	stopping.Wait()
	took := time.Since(began)
	s.t.Logf("all members have stopped in %v", took.Round(100*time.Millisecond))
	if took > maxStop {
		s.t.Errorf("want at most %v", maxStop)
	}
	for _, m := range s.members {
		m.run("systemctl start --no-block etcd")
	}
	for _, m := range s.members {
		m.await("systemctl is-active quorumshim")
	}
	s.settle()
}

func (s *site) checkRemoval() {
	s.underLoad("the removal of the shims", everyone, func() {
		for _, m := range s.members {
			m.remove()
		}
	}).expectNoLoss(s.t)
	// Without shims, etcd drops some writes of every client. This only yields the figure for the manual.
	s.underLoad(fmt.Sprint(restarts, " restarts of the leader without shims"), writers, func() {
		for range restarts {
			leader := s.leader()
			leader.run("systemctl restart etcd")
			s.settle()
			leader.expect(listActiveUnits, "")
		}
	})
	s.checkAlert()
	s.app.remove()
}
