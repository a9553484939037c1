package prober

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestWhyNobodyAnswersIsTold(t *testing.T) {
	down := func(c *fakemember.Cluster) {
		for _, m := range c.Members {
			m.Down = true
		}
	}
	probing(t, down, func(t *testing.T, _ *fakemember.Cluster, p *Prober) {
		time.Sleep(5 * time.Second)
		expect(t, p, "nobody answers", "???")
	})
}

// Shims can all be wrong, as when the certificates with which they ask etcd have expired.
func TestShimsThatAreAllWrong(t *testing.T) {
	var s shims
	probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		c.Set(func() {
			for i := range s.state {
				s.state[i].Quorum = false
			}
		})
		time.Sleep(time.Minute)
		c.Set(func() { c.Members[0].Lost = true })
		time.Sleep(time.Minute)
		expect(t, p, "a is lost, and all shims say so of theirs", "uhh")
	})
}

func TestTheLeaderAfterARestoreOfMostMembers(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		lose := func(lost bool) {
			c.Set(func() { c.Members[0].Lost, c.Members[1].Lost, c.Members[2].Lost = lost, lost, true })
			time.Sleep(10 * time.Second)
		}
		lose(true)
		c.Restore(c.Members[1])
		lose(false)
		if s, _ := p.Snapshot(); s.Leader.ID != 2 {
			t.Errorf("the leader is %+v, want b: the term that the third member told long ago does not count", s.Leader)
		}
	})
}
