package prober

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// addListeners makes the shim at an address lengthen its interval, as many clients would. It returns what removes them.
func addListeners(t *testing.T, p *Prober, address string, n int) (remove func()) {
	l, err := p.config.connect(address, "")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	for range n {
		go healthsvc.Follow(ctx, l, func(membership.Report, time.Duration) {})
	}
	time.Sleep(2 * time.Second)
	return func() { cancel(); l.Close() }
}

func oneShim(c *fakemember.Cluster) {
	c.AddShims()
	c.Set(func() { c.Members[0].Extra, c.Members[2].Extra = nil, nil })
}

func TestLossIsFoundQuicklyAfterCrowdedShimsHaveStopped(t *testing.T) {
	probing(t, oneShim, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		remove := addListeners(t, p, "b:2379", 600)
		c.Set(func() { c.Members[1].Silent = true })
		remove()
		time.Sleep(20 * time.Second)
		c.Set(func() { c.Members[1].Lost = true })
		findsLoss(t, p, 1, 700*time.Millisecond)
	})
}

func TestLossOfTheOnlyMemberWithACrowdedShim(t *testing.T) {
	probing(t, oneShim, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		defer addListeners(t, p, "b:2379", 300)()
		c.Set(func() { c.Members[1].Lost = true })
		findsLoss(t, p, 1, 700*time.Millisecond)
	})
}

func TestShimsThatFailInAnElectionDoNotHideItsResult(t *testing.T) {
	probing(t, (*fakemember.Cluster).AddShims, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		a, b, third := c.Members[0], c.Members[1], c.Members[2]
		c.Set(func() { a.Lost, b.Lost, third.Lost = true, true, true })
		time.Sleep(time.Second)
		c.Elect(b)
		c.Set(func() { b.Lost, third.Lost, b.Silent, third.Wrong = false, false, true, true })
		findsLoss(t, p, 0, time.Second)
	})
}

func TestEndedDrainIsNotTheReasonForAnOutage(t *testing.T) {
	var s shims
	probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		for _, draining := range []bool{true, false} {
			c.Set(func() { s.state[1].Draining = draining })
			time.Sleep(time.Second)
		}
		c.Set(func() {
			for i := range s.state {
				c.Members[i].Lost, c.Members[i].Silent = true, true
			}
		})
		time.Sleep(10 * time.Second)
		if snapshot, _ := p.Snapshot(); !strings.Contains(snapshot.Members[2].Reason, "no answer") {
			t.Errorf("%+v, want the failed checks as the reason", snapshot.Members[2])
		}
	})
}

func TestRefusedStatusIsNotRepeatedAfterEveryCheck(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		c.Set(func() { c.Members[0].Login, c.Members[1].Login, c.Members[2].Login = true, true, true })
		time.Sleep(2 * time.Minute)
		if n := c.Members[0].Requests("Status"); n > 15 {
			t.Errorf("%d Status calls in two minutes, want them to back off", n)
		}
	})
}

func TestMemberThatIsStoppedFirstAndRemovedLaterIsExcluded(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		c.Set(func() { c.Members[1].Lost = true })
		time.Sleep(5 * time.Second)
		c.Set(func() { c.Members[1].Removed = true })
		time.Sleep(6 * time.Second)
		expect(t, p, "b was removed", "heh")
	})
}
