package prober

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

func TestShimSearchWaitsForTheFirstQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379")
		defer c.Close()
		setLost := func(lost bool) { c.Set(func() { c.Members[0].Lost, c.Members[1].Lost = lost, lost }) }
		setLost(true)
		h := Open(Config{Endpoints: []Endpoint{{Address: "a:2379"}, {Address: "b:2379"}}, Dial: c.Dial, Identity: t.Name()})
		defer h.Close()
		time.Sleep(time.Minute)
		if dials := c.Dials("a:2378"); dials > 0 {
			t.Errorf("%d connections to a shim before there was a quorum", dials)
		}
		setLost(false)
		time.Sleep(2 * time.Second)
		if c.Dials("a:2378") == 0 {
			t.Error("no shim was sought after the quorum had come")
		}
	})
}

// Released clients cannot tell the last heartbeat of a lost leader from a current one, so they keep their interval.
func TestOnlyOurProberAsksForTheIntervalOfAFleet(t *testing.T) {
	probing(t, (*fakemember.Cluster).AddShims, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		defer addListeners(t, p, "a:2379", 220)()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		conn := newMemberConn(p.config, Endpoint{Address: "a:2379"})
		go conn.maintain(ctx)

		var ours, others time.Duration
		once, stop := context.WithCancel(ctx)
		conn.listen(once, "a:2379", func(e event) { ours = e.(heartbeat).Interval; stop() })
		_ = healthsvc.Follow(ctx, conn, func(_ membership.Report, interval time.Duration) { others = interval; cancel() })
		if ours != 500*time.Millisecond || others != healthsvc.ShortestInterval {
			t.Errorf("we get a heartbeat every %v and others every %v, want 500ms and 100ms", ours, others)
		}
	})
}
