package prober

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// A member with a shim is read when something is wrong with it, and not for hours after that: what it answers late must not
// tell for ever how long it takes.
func TestTheSecondLossIsFoundAsSoonAsTheFirst(t *testing.T) {
	var s shims
	probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		lose := func(i int, lost bool) { c.Set(func() { c.Members[i].Lost, s.state[i].Quorum = lost, !lost }) }
		for n := range 6 {
			lose(n%3, true)
			findsLoss(t, p, n, 600*time.Millisecond)
			time.Sleep(1300 * time.Millisecond)
			lose(n%3, false)
			time.Sleep(5 * time.Minute)
		}
	})
}

// An earlier check of a member whose shim is silent does not outweigh the loss of quorum that the other shims report.
func TestQuorumIsLostAfterACheckOfOurOwn(t *testing.T) {
	var s shims
	probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		c.Set(func() { c.Members[2].Silent = true })
		time.Sleep(700 * time.Millisecond)
		c.Set(func() {
			for i := range s.state {
				c.Members[i].Lost, s.state[i].Quorum = true, false
			}
		})
		time.Sleep(600 * time.Millisecond)
		if s, _ := p.Snapshot(); s.Lost.IsZero() {
			t.Error("all members have been without a quorum for 0.6 s, and writes are still sent")
		}
	})
}

// What a member whose shim has just gone passes counts against the others.
func TestALossWhileShimsAreGone(t *testing.T) {
	var s shims
	probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		c.Set(func() { c.Members[0].Silent, c.Members[1].Silent = true, true })
		time.Sleep(7 * time.Second)
		c.Set(func() { c.Members[2].Silent, c.Members[0].Lost, c.Members[1].Lost = true, true, true })
		time.Sleep(time.Second)
		expect(t, p, "two members are lost, and the third shim is gone", "uuh")
	})
}

// One shim may be the first to say that the quorum is lost, and the last that it is back.
func TestFollowerThatIsFirstAndLastInAnElection(t *testing.T) {
	left := 0
	for range 20 {
		var s shims
		probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
			lose := func(i int, lost bool, term uint64) {
				c.Set(func() { c.Members[i].Lost, s.state[i].Quorum, s.state[i].Term = lost, !lost, term })
			}
			time.Sleep(time.Millisecond) // A heartbeat is due at this instant, and would race with the change.
			lose(2, true, 2)
			time.Sleep(160 * time.Millisecond)
			lose(0, true, 2)
			lose(1, true, 2)
			time.Sleep(1500 * time.Millisecond)
			lose(0, false, 3)
			lose(1, false, 3)
			time.Sleep(300 * time.Millisecond)
			if states(p)[2] == 'u' {
				left++
			}
		})
	}
	if left > 0 {
		t.Errorf("a follower that was 0.3 s late after an election was left %d of 20 times", left)
	}
}

// Authentication can be enabled, or etcd be upgraded to 3.7, while a client runs.
func TestLeaderThatIsNoLongerTold(t *testing.T) {
	for _, withShims := range []bool{true, false} {
		t.Run(map[bool]string{true: "shims", false: "no shims"}[withShims], func(t *testing.T) {
			var s shims
			start := s.start
			if !withShims {
				start = nil
			}
			probing(t, start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
				c.Set(func() {
					for i := range s.state {
						c.Members[i].Login, s.state[i].Leader = true, 0
					}
				})
				c.Elect(c.Members[1])
				time.Sleep(2 * time.Minute)
				if s, _ := p.Snapshot(); s.Members[1].Leads {
					t.Errorf("%s still leads, as somebody said 2 minutes ago", s.Members[1].Endpoint)
				}
			})
		})
	}
}

// Writes wait while the quorum is lost. Shims that are wrong must not make them wait again and again.
func TestWritesWhileShimsAreWrong(t *testing.T) {
	for _, wrong := range []int{3, 2} { // the shim of the third member is right: it is lost
		var s shims
		probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
			c.Set(func() {
				for i := range s.state {
					c.Members[i].Lost, s.state[i].Quorum = i >= wrong, false
				}
			})
			time.Sleep(10 * time.Second)
			var waited time.Duration
			for range 3000 {
				time.Sleep(20 * time.Millisecond)
				if s, _ := p.Snapshot(); time.Since(s.Lost) < 3*time.Second {
					waited += 20 * time.Millisecond
				}
			}
			if waited > time.Second {
				t.Errorf("with %d wrong shims writes had to wait for %v of a minute", wrong, waited)
			}
		})
	}
}

// The first heartbeats that a client hears may be wrong ones.
func TestWritesOfANewClientWhileAllShimsAreWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s shims
		c := fakemember.New("a:2379", "b:2379", "c:2379")
		defer c.Close()
		s.start(c)
		config := Config{Credentials: insecure.NewCredentials(), Dial: c.Dial, Identity: t.Name()}
		for i, m := range c.Members {
			c.Set(func() { s.state[i].Quorum = false })
			config.Endpoints = append(config.Endpoints, Endpoint{Address: m.Address})
		}
		p, release := use(config)
		defer release()
		var waited time.Duration
		for range 1000 {
			time.Sleep(20 * time.Millisecond)
			if s, _ := p.Snapshot(); time.Since(s.Lost) < 3*time.Second {
				waited += 20 * time.Millisecond
			}
		}
		if waited > 300*time.Millisecond {
			t.Errorf("writes had to wait for %v of the first 20 s", waited)
		}
	})
}
