package prober

import (
	"bytes"
	"log"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// probing runs a test in a bubble, with a prober of three members that has settled. A fourth one is
// no endpoint.
func probing(t *testing.T, change func(*fakemember.Cluster), test func(t *testing.T, c *fakemember.Cluster, p *Prober)) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379", "[fe80::1%eth0]:2379", "new:2379")
		defer c.Close()
		if change != nil {
			change(c)
		}
		config := Config{Credentials: insecure.NewCredentials(), Dial: c.Dial, Identity: t.Name()}
		for _, m := range c.Members[:3] {
			config.Endpoints = append(config.Endpoints, Endpoint{Address: m.Address, ServerName: m.Address})
		}
		p, release := use(config)
		defer release()
		// The microsecond keeps a test's changes apart from the ticks of shims and rounds, which could come first or second.
		time.Sleep(2*time.Second + time.Microsecond)
		test(t, c, p)
	})
}

// states are the initials of the states of a, b and the third member.
func states(p *Prober) string {
	s, _ := p.Snapshot()
	got := make(map[string]string)
	for _, m := range s.Members {
		got[m.Endpoint] = strings.Replace(string(m.State), string(Unknown), "?", 1)[:1]
	}
	return got["a:2379"] + got["b:2379"] + got["[fe80::1%eth0]:2379"]
}

func expect(t *testing.T, p *Prober, when, want string) {
	t.Helper()
	s, _ := p.Snapshot()
	untold := slices.ContainsFunc(s.Members, func(m Member) bool { return m.State != Healthy && m.Reason == "" })
	if got := states(p); got != want || untold {
		t.Errorf("%s: %s, want %s, and to read why (%+v)", when, got, want, s.Members)
	}
}

func TestProber(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		expect(t, p, "at first", "hhh")
		if s, _ := p.Snapshot(); s.Leader.ID != 1 || !s.Leader.Since.IsZero() {
			t.Errorf("the leader is %+v, want the first member, since ever", s.Leader)
		}
		c.Set(func() { c.Members[1].Lost = true })
		time.Sleep(700 * time.Millisecond)
		expect(t, p, "b has lost its quorum", "huh")
		c.Set(func() { c.Members[1].Lost = false })
		time.Sleep(2 * time.Second)
		expect(t, p, "b is back", "hhh")
		c.Set(func() {
			for _, m := range c.Members {
				m.Lost = true
			}
		})
		time.Sleep(4 * time.Second)
		expect(t, p, "an election", "hhh")
		c.Set(func() {
			for _, m := range c.Members {
				m.Lost = false
			}
		})
		c.Elect(c.Members[1])
		time.Sleep(time.Second)
		if s, _ := p.Snapshot(); s.Leader.ID != 2 || time.Since(s.Leader.Since) > time.Second {
			t.Errorf("after the election the leader is %+v, want b, since then", s.Leader)
		}
	})
}

func TestLongOutage(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		lost := func(a, b bool) {
			c.Set(func() { c.Members[0].Lost, c.Members[1].Lost, c.Members[2].Lost = a, b, a })
		}
		lost(true, true)
		time.Sleep(time.Hour)
		expect(t, p, "all are lost", "???")
		lost(false, true)
		time.Sleep(1500 * time.Millisecond)
		expect(t, p, "only b is lost", "huh")
	})
}

// What was known before a long outage is not held against a member that may be the leader after it.
func TestRelapseBeforeALongOutage(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		lost := func(others, third bool, d time.Duration) {
			c.Set(func() { c.Members[0].Lost, c.Members[1].Lost, c.Members[2].Lost = others, others, third })
			time.Sleep(d)
		}
		for range 2 {
			lost(false, false, 300*time.Millisecond)
			lost(false, true, 3*time.Second)
		}
		expect(t, p, "the third member is lost again", "hhu")
		lost(true, true, 10*time.Second)
		lost(false, false, 0)
		for s, news := p.Snapshot(); !s.Lost.IsZero(); s, news = p.Snapshot() {
			<-news
		}
		time.Sleep(300 * time.Millisecond)
		expect(t, p, "all are back", "hhh")
	})
}

// findsLoss waits until the loss of a member, the nth by turns, is found.
func findsLoss(t *testing.T, p *Prober, n int, limit time.Duration) {
	t.Helper()
	began := time.Now()
	for states(p)[n%3] != 'u' && time.Since(began) < time.Minute {
		time.Sleep(10 * time.Millisecond)
	}
	if took := time.Since(began); took > limit {
		t.Errorf("loss %d was found after %v", n+1, took)
	}
}

// A member that is back answers all checks that it was given, late: that is not how long it usually takes.
func TestMembersThatAreLostOneAfterAnother(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		for n := range 9 {
			c.Set(func() { c.Members[n%3].Lost = true })
			findsLoss(t, p, n, 800*time.Millisecond)
			time.Sleep(500 * time.Millisecond)
			c.Set(func() { c.Members[n%3].Lost = false })
			time.Sleep(500 * time.Millisecond)
		}
	})
}

func TestEndpointsThatLeftTheCluster(t *testing.T) {
	var told bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&told)
	const where = "the cluster has members that are not among the endpoints: http://new:2379"
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		leave := func(m *fakemember.Member) {
			c.Set(func() { m.Lost, m.Removed = true, true })
			time.Sleep(2 * time.Second)
		}
		leave(c.Members[1])
		expect(t, p, "one has left", "heh")
		leave(c.Members[2])
		expect(t, p, "two have left", "hee")
		leave(c.Members[0])
		time.Sleep(5 * time.Second)
		expect(t, p, "all have left", "?ee")
		if s, _ := p.Snapshot(); !strings.Contains(s.Members[1].Reason, where) {
			t.Errorf("%+v, want to read where the cluster is", s.Members)
		}
	})
	// Another goroutine writes the log until the prober has stopped.
	if !strings.Contains(told.String(), where) {
		t.Errorf("the log does not say where the cluster is:\n%s", &told)
	}
}

// Only its shim tells the new id of a member that asks for a login.
func TestMemberThatIsReplacedAtItsAddress(t *testing.T) {
	var s shims
	start := func(c *fakemember.Cluster) {
		s.start(c)
		for _, m := range c.Members {
			m.Login = true
		}
	}
	probing(t, start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		b, shim := c.Members[1], &s.state[1]
		c.Set(func() { b.Lost, b.Removed, shim.Quorum = true, true, false })
		time.Sleep(2 * time.Second)
		expect(t, p, "b was removed", "heh")
		c.Set(func() { b.Lost, shim.Quorum, shim.Member = false, true, 9 })
		time.Sleep(2 * time.Second)
		expect(t, p, "there is another one at its address", "hhh")
	})
}

// How quick a member was that is lost does not tell how long the others may take with its work.
func TestOverloadAfterALoss(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		c.Set(func() { c.Members[0].Lost = true })
		time.Sleep(time.Second)
		for _, away := range []time.Duration{80, 160, 320, 420} {
			c.Set(func() { c.Members[1].Away, c.Members[2].Away = away*time.Millisecond, away*time.Millisecond*10/7 })
			time.Sleep(2 * time.Second)
		}
		time.Sleep(3 * time.Second)
		expect(t, p, "all that is left is slow", "uhh")
	})
}

// shims lets a test say what the shims of the first three members report, whatever the members do.
type shims struct {
	state [3]membership.Report // Change them in Cluster.Set.
}

func (s *shims) start(c *fakemember.Cluster) {
	for i, m := range c.Members[:3] {
		s.state[i] = membership.Report{Cluster: 7, Member: membership.ID(i + 1), Leader: 1, Term: 2, Quorum: true}
		m.Heartbeat = func(r *membership.Report) { *r = s.state[i] }
	}
	c.AddShims()
}

func reads(c *fakemember.Cluster) (n int) {
	for _, m := range c.Members {
		n += m.Requests("Range")
	}
	return n
}

// A member with a shim is asked nothing, but for the first check that tells who it is.
func TestShim(t *testing.T) {
	var s shims
	probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		first := reads(c)
		say := func(i int, quorum bool) { c.Set(func() { s.state[i].Quorum = quorum }) }
		time.Sleep(time.Minute)
		if n := reads(c) - first; n > 0 {
			t.Errorf("%d reads while all shims vouched, want none", n)
		}
		for i := range 3 {
			say(i, false)
		}
		time.Sleep(3 * time.Second)
		for i := range 3 {
			say(i, true)
		}
		time.Sleep(time.Second)
		expect(t, p, "a minute and an election", "hhh")
		// Up to 13 rounds fall into those 3 s. The first two shims can each start another, for the members lost so far.
		if n := reads(c) - first; n > 13*3+1+2 {
			t.Errorf("%d reads, want only those of the 3 s in which no shim vouched", n)
		}
		first = reads(c)
		time.Sleep(time.Second)
		if n := reads(c) - first; n > 0 {
			t.Errorf("%d reads after all shims vouched again, want none", n)
		}
		c.Set(func() { s.state[1].Draining = true })
		time.Sleep(time.Second)
		expect(t, p, "b drains", "heh")
		c.Set(func() { s.state[1].Draining = false })
		time.Sleep(time.Second)
		expect(t, p, "b drains no more", "hhh")
		c.Set(func() { s.state[0].Member, s.state[0].Quorum = 3, false })
		time.Sleep(10 * time.Second)
		c.Set(func() { s.state[0].Member, s.state[0].Quorum = 1, true })
		if expect(t, p, "the shim of a was that of another member", "hhh"); reads(c)-first < 15 {
			t.Errorf("%d reads, want a to be asked as if it had no shim", reads(c)-first)
		}
		time.Sleep(time.Second)
		first = reads(c)
		say(1, false)
		time.Sleep(5 * time.Second)
		if expect(t, p, "the shim of b is wrong", "hhh"); reads(c)-first > 22 {
			t.Errorf("%d reads to find that out in 5 s", reads(c)-first)
		}
		stop := func(all bool) {
			c.Set(func() {
				for i := range 3 {
					c.Members[i].Lost, s.state[i].Quorum = all, !all && i != 1
				}
			})
		}
		stop(true)
		time.Sleep(time.Second)
		if got := states(p); strings.Contains(got, "u") {
			t.Errorf("all have stopped, and the shim of b was wrong before: %s, want nobody to be unhealthy", got)
		}
		stop(false)
		time.Sleep(3 * time.Second)
		c.Set(func() { c.Members[1].Lost = true })
		time.Sleep(700 * time.Millisecond)
		expect(t, p, "the shim of b is right", "huh")
		time.Sleep(2300 * time.Millisecond)
		c.Set(func() { c.Members[2].Lost, s.state[2].Quorum = true, false })
		time.Sleep(450 * time.Millisecond)
		expect(t, p, "c is lost as well", "huu")
		c.Set(func() { c.Members[1].Lost, c.Members[1].Silent = false, true })
		time.Sleep(8 * time.Second)
		expect(t, p, "b is back, and its shim silent", "hhu")
	})
}

// A follower may answer half a second after another one that there is a new leader.
func TestFollowerThatIsLateAfterAnElection(t *testing.T) {
	var s shims
	probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		first := reads(c)
		elect := func(term uint64, lost bool) {
			c.Set(func() {
				for i := range 3 {
					s.state[i].Term = term
				}
				c.Members[2].Lost, s.state[2].Quorum = lost, !lost
			})
		}
		elect(3, true)
		time.Sleep(600 * time.Millisecond)
		if expect(t, p, "c is late", "hhs"); reads(c) > first+1 {
			t.Error("c was asked again while a check was in flight")
		}
		elect(3, false)
		time.Sleep(time.Second)
		elect(4, true)
		time.Sleep(time.Second)
		expect(t, p, "c is lost", "hhu")
	})
}

func TestNobodyAnswersFromTheStart(t *testing.T) {
	lost := func(c *fakemember.Cluster) {
		for _, m := range c.Members {
			m.Lost = true
		}
	}
	probing(t, lost, func(t *testing.T, c *fakemember.Cluster, p *Prober) { expect(t, p, "after 2 s", "???") })
}

func TestFollowerThatIsLateWithoutShims(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		lost := func(a, b, third bool) {
			c.Set(func() { c.Members[0].Lost, c.Members[1].Lost, c.Members[2].Lost = a, b, third })
		}
		lost(true, true, true)
		time.Sleep(1200 * time.Millisecond)
		c.Elect(c.Members[1])
		lost(true, false, true)
		time.Sleep(700 * time.Millisecond)
		expect(t, p, "a led and is lost, the third is late", "uhs")
		time.Sleep(time.Second)
		expect(t, p, "both are lost", "uhu")
	})
}

// Users that share a prober get the checks that the busiest of them needs.
func TestChecksFollowTheUseOfAllUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379")
		defer c.Close()
		config := Config{Endpoints: []Endpoint{{Address: "a:2379"}, {Address: "b:2379"}}, Dial: c.Dial, Identity: "test"}
		first, second := Open(config), Open(config)
		defer first.Close()
		expectChecks := func(when string, least, most int) {
			t.Helper()
			time.Sleep(time.Second)
			before := c.Members[1].Requests("Range")
			time.Sleep(time.Minute)
			if n := c.Members[1].Requests("Range") - before; n < least || n > most {
				t.Errorf("%s: %d checks in a minute, want %d to %d", when, n, least, most)
			}
		}
		first.SetIntervals(time.Hour, nil)
		expectChecks("while one user reports nothing", 239, 241)
		second.SetIntervals(time.Hour, map[Endpoint]time.Duration{config.Endpoints[1]: 500 * time.Millisecond})
		expectChecks("while one has a stream", 119, 121)
		second.Close()
		expectChecks("at rest", 2, 4)
		first.SetIntervals(time.Hour, map[Endpoint]time.Duration{config.Endpoints[1]: 2 * time.Second})
		expectChecks("every 2 s", 29, 31)
	})
}

// Writes wait while the quorum is lost: not while there are no shims any more, or many clients that read less.
func TestSilentShimsAreNoLostQuorum(t *testing.T) {
	for _, clients := range []int{0, 300} {
		var s shims
		probing(t, s.start, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
			conn, err := p.config.connect("a:2379", "")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			for range clients {
				go healthsvc.Follow(t.Context(), conn, func(membership.Report, time.Duration) {})
			}
			time.Sleep(2 * time.Second)
			c.Set(func() { c.Members[0].Silent, c.Members[1].Silent, c.Members[2].Silent = true, true, true })
			var lost, longest time.Duration
			for range 1000 {
				time.Sleep(20 * time.Millisecond)
				if s, _ := p.Snapshot(); s.Lost.IsZero() {
					lost = 0
				} else {
					lost += 20 * time.Millisecond
				}
				longest = max(longest, lost)
			}
			if longest > 600*time.Millisecond {
				t.Errorf("with %d clients the quorum seems lost for %v", clients, longest)
			}
		})
	}
}

func TestProbersAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379")
		t.Cleanup(c.Close)
		use := func(credentials string, addresses ...string) *Prober {
			config := Config{Credentials: insecure.NewCredentials(), Dial: c.Dial, Identity: credentials}
			for _, a := range addresses {
				config.Endpoints = append(config.Endpoints, Endpoint{Address: a})
			}
			p, release := use(config)
			t.Cleanup(release)
			return p
		}
		first := use("", "a:2379", "b:2379")
		if use("", "b:2379", "a:2379") != first {
			t.Error("a prober of its own for the same members, want the same")
		}
		if use("other", "a:2379", "b:2379") == first || use("", "a:2379", "c:2379") == first {
			t.Error("the same prober for other credentials or members")
		}
	})
}

// In an election all answers are late. They do not tell how long a member usually takes.
func TestStartInAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379", "c:2379")
		defer c.Close()
		config := Config{Credentials: insecure.NewCredentials(), Dial: c.Dial, Identity: t.Name()}
		for _, m := range c.Members {
			m.Lost = true
			config.Endpoints = append(config.Endpoints, Endpoint{Address: m.Address})
		}
		p, release := use(config)
		defer release()
		time.Sleep(700 * time.Millisecond)
		c.Elect(c.Members[1])
		c.Set(func() { c.Members[1].Lost, c.Members[2].Lost = false, false })
		time.Sleep(1500 * time.Millisecond)
		if s, _ := p.Snapshot(); s.Members[0].State != Unhealthy {
			t.Errorf("1.5 s after the election the old leader is %s", s.Members[0].State)
		}
	})
}

func use(c Config) (*Prober, func()) {
	h := Open(c)
	return h.prober(), h.Close
}
