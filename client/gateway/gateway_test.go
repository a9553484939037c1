package gateway

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// story is a gateway of members a, b and c in a bubble, which ends well only if no goroutine is left.
type story struct {
	*testing.T
	*gateway
	*fakemember.Cluster
	lis *fakemember.Listener
}

func play(t *testing.T, c Config, down string, tell func(*story)) {
	playPrepared(t, c, func(s *story) {
		for _, name := range down {
			s.Members[name-'a'].Down = true
		}
	}, tell)
}

// playPrepared lets prepare change the members before the gateway starts. That is a relay unless c.GRPC is set.
func playPrepared(t *testing.T, c Config, prepare, tell func(*story)) {
	synctest.Test(t, func(t *testing.T) {
		s := &story{T: t, Cluster: fakemember.New("10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"), lis: fakemember.Listen()}
		defer s.Cluster.Close()
		prepare(s)
		c.RetryDelay, c.Prefer, c.MaxConnections = time.Minute, cmp.Or(c.Prefer, First), cmp.Or(c.MaxConnections, 1000)
		c.Relay = c.GRPC == nil
		s.gateway = newGateway(c, s.lis)
		s.dialer = s.Cluster.Dial
		if !c.Relay {
			s.relay = relay.New(s.forRelay(s.dialSilentMember, s.noteRefusal))
			s.views.relay = s.relay
		}
		seeds, err := c.firstSeeds()
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := s.run(ctx, seeds); err != nil {
				t.Error(err)
			}
		})
		defer func() {
			stop()
			running.Wait()
			synctest.Wait() // net/http closes the connection of a cancelled request in a goroutine of its own.
			if left := s.relay.Usage(); len(left.Endpoints) > 0 || left.Dialling != 0 {
				t.Errorf("%+v is left", left)
			}
		}()
		tell(s)
	})
}

// connects adds a client.
func (s *story) connects() net.Conn {
	conn, err := s.lis.DialContext(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { conn.Close() })
	return conn
}

// after checks, some time later, at which members the connections are.
func (s *story) after(d time.Duration, what, want string) {
	s.Helper()
	time.Sleep(d)
	if at := s.at(); at != want {
		s.Errorf("%s: connections at %q, want %q", what, at, want)
	}
}

func (s *story) at() string {
	synctest.Wait()
	var at []byte
	for _, endpoint := range s.relay.Usage().Endpoints {
		at = append(at, endpoint[len("10.0.0.")]-'1'+'a')
	}
	slices.Sort(at)
	return string(at)
}

var three = []string{"10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"}

func TestConnectionsFollowTheVerdicts(t *testing.T) {
	play(t, Config{Endpoints: three[:2]}, "", func(s *story) {
		s.connects()
		s.after(0, "before the first check", "a")
		s.connects()
		s.after(2*time.Second, "later", "aa")
		lose := func(members ...int) {
			s.Set(func() {
				for i, m := range s.Members {
					m.Lost = slices.Contains(members, i)
				}
			})
		}
		lose(0, 1)
		s.after(20*time.Second, "in an election nothing is closed", "aa")
		lose(0)
		s.Elect(s.Members[1])
		s.after(2*time.Second, "a has lost its quorum", "")
		s.connects()
		s.after(0, "and the clients come back", "b")
		lose()
		s.after(time.Minute, "a is back: nobody moves", "b")
		s.connects()
		s.after(0, "but new connections go there", "ab")
	})
}

func TestNobodyIsRefused(t *testing.T) {
	play(t, Config{Endpoints: three}, "abc", func(s *story) {
		s.connects()
		s.after(10*time.Second, "all are down", "")
		s.Set(func() { s.Members[1].Down = false })
		s.after(time.Second, "b is there", "b")
		s.Set(func() { s.Members[0].Down = false })
		s.connects()
		s.after(0, "a could not be reached just now", "bb")
		time.Sleep(time.Minute)
		s.connects()
		s.after(0, "which is forgotten", "abb")
	})
}

// A member that hangs costs one client a second.
func TestMemberThatHangs(t *testing.T) {
	play(t, Config{Endpoints: three[:2]}, "", func(s *story) {
		s.Set(func() { s.Members[0].Unreachable = true })
		s.connects()
		s.after(999*time.Millisecond, "a is tried", "")
		s.after(time.Millisecond, "then b", "b")
		s.connects()
		s.after(0, "and the next client goes there at once", "bb")
	})
}

// What is known of members is not forgotten when others come or go.
func TestMemberIsStillCutOffWhenAnotherOneLeaves(t *testing.T) {
	play(t, Config{Endpoints: three[:1], Cluster: true}, "", func(s *story) {
		s.Set(func() { s.Members[0].Lost = true })
		time.Sleep(5 * time.Second)
		s.Set(func() { s.Members[2].Removed = true })
		for range 350 {
			s.connects()
			if at := s.at(); strings.Contains(at, "a") {
				s.Fatalf("connections at %q, and a has lost its quorum", at)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

func TestMembersFollowTheCluster(t *testing.T) {
	play(t, Config{Endpoints: three[:1], Cluster: true}, "", func(s *story) {
		s.connects()
		s.after(time.Second, "a was given", "a")
		s.Set(func() { s.Members[0].Lost = true })
		s.Elect(s.Members[1])
		s.after(time.Second, "a has lost its quorum", "")
		s.connects()
		other := s.at()
		if other != "b" && other != "c" {
			t.Fatalf("the client is at %q, want one that the cluster lists", other)
		}
		s.Set(func() { s.Members[other[0]-'a'].Removed = true })
		s.after(30*time.Second, "it is no member any more", "")
	})
}

// Where etcd tells its members to its users only, that would fill the disk.
func TestAFaultIsLoggedOnce(t *testing.T) {
	said := captureLog(t)
	play(t, Config{Endpoints: three[:1], Cluster: true}, "a", func(s *story) { s.after(time.Minute, "a is down", "") })
	if n := strings.Count(said.String(), "cannot find the members"); n != 1 {
		t.Errorf("said %d times:\n%s", n, said.String())
	}
}

// captureLog returns the log, which may be read once the gateway has stopped.
func captureLog(t *testing.T) *bytes.Buffer {
	var logged bytes.Buffer
	usual := log.Writer()
	log.SetOutput(&logged)
	t.Cleanup(func() { log.SetOutput(usual) })
	return &logged
}

func (s *story) healthPage() string {
	page := httptest.NewRecorder()
	s.health(page, httptest.NewRequest("GET", "/health", nil))
	return page.Result().Status + "\n" + page.Body.String()
}

func TestBurstOfClientsSpreads(t *testing.T) {
	play(t, Config{Endpoints: three, Prefer: Any}, "", func(s *story) {
		time.Sleep(time.Second)
		s.Set(func() {
			for _, m := range s.Members {
				m.Wrap = func(c net.Conn) net.Conn { time.Sleep(10 * time.Millisecond); return c }
			}
		})
		for range 90 {
			s.connects()
		}
		s.after(time.Second, "90 clients at once", strings.Repeat("a", 30)+strings.Repeat("b", 30)+strings.Repeat("c", 30))
	})
}

func TestFirstClientsGoToTheLeader(t *testing.T) {
	play(t, Config{Endpoints: three, Prefer: Leader}, "", func(s *story) {
		for range 3 {
			s.connects()
		}
		s.after(0, "clients that were waiting at the start", "aaa")
	})
}

func TestStallWithinTheToleranceClosesNothing(t *testing.T) {
	play(t, Config{Endpoints: []string{three[1], three[0]}, StallTolerance: 3 * time.Second}, "", func(s *story) {
		s.connects()
		time.Sleep(time.Second)
		s.Set(func() { s.Members[1].Lost = true })
		s.after(2900*time.Millisecond, "within the tolerance", "b")
		s.after(time.Second, "beyond it", "")
	})
}

func TestSlowLeaderKeepsItsConnectionsUntilItHangs(t *testing.T) {
	play(t, Config{Endpoints: three[:2]}, "", func(s *story) {
		s.connects()
		time.Sleep(time.Second)
		s.Set(func() { s.Members[0].Away = 700 * time.Millisecond })
		s.after(20*time.Second, "the leader is slow", "a")
		s.connects()
		s.after(0, "new clients avoid it", "ab")
		s.Set(func() { s.Members[0].Lost = true })
		s.after(2200*time.Millisecond, "it no longer answers", "b")
	})
}

func TestLongerToleranceStillSparesASlowLeader(t *testing.T) {
	play(t, Config{Endpoints: three[:2], StallTolerance: 3 * time.Second}, "", func(s *story) {
		s.connects()
		time.Sleep(time.Second)
		s.Set(func() { s.Members[0].Away = 700 * time.Millisecond })
		s.after(20*time.Second, "the leader is slow", "a")
	})
}

func TestClientsOverTheLimitAreRefused(t *testing.T) {
	logged := captureLog(t)
	play(t, Config{Endpoints: three, MaxConnections: 2}, "", func(s *story) {
		first := s.connects()
		s.connects()
		for range 50 {
			client := s.connects()
			client.SetDeadline(time.Now().Add(time.Millisecond))
			if _, err := client.Read(make([]byte, 1)); err != io.EOF {
				s.Fatalf("a client over the limit reads %v, want EOF", err)
			}
		}
		first.Close()
		s.after(time.Second, "one has left", "a")
		s.connects()
		s.after(0, "its slot is free again", "aa")
	})
	if n := strings.Count(logged.String(), "connection limit reached"); n != 1 {
		t.Errorf("logged %d times:\n%s", n, logged)
	}
}

func TestUnknownLeaderIsAWarningOnlyIfPreferred(t *testing.T) {
	for prefer, want := range map[Prefer]bool{Leader: true, Any: false} {
		play(t, Config{Endpoints: three, Prefer: prefer}, "abc", func(s *story) {
			s.Set(func() {
				for _, m := range s.Members {
					m.Login, m.Down = true, false
				}
			})
			time.Sleep(time.Minute)
			if page := s.healthPage(); !strings.HasPrefix(page, "200") || strings.Contains(page, "warning leader_unknown") != want {
				s.Errorf("--prefer %s: %s", prefer, page)
			}
		})
	}
}

func TestEndpointThatHangsUpComesLastWhileNoMemberIsJudged(t *testing.T) {
	play(t, Config{Endpoints: three[:2]}, "", func(s *story) {
		s.Set(func() { s.Members[0].Lost, s.Members[1].Lost = true, true })
		time.Sleep(10 * time.Second)
		s.Set(func() { s.Members[0].Wrap = func(conn net.Conn) net.Conn { conn.Close(); return conn } })
		s.connects()
		s.after(time.Second, "the first client is turned away", "")
		s.connects()
		s.after(time.Second, "it tries again", "b")
	})
}
