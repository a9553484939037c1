package gateway

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// connectsWithoutGRPC adds a client that is relayed in either mode. In gRPC mode, it opens a WebSocket.
func (s *story) connectsWithoutGRPC() net.Conn {
	s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
	client := s.connects()
	if s.Relay {
		return client
	}
	if _, err := io.WriteString(client, "GET /v3/watch HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"); err != nil {
		s.Fatal(err)
	}
	return client
}

// dialSilentMember is for the relay of the gRPC mode. Its member never answers, because a fake one would refuse HTTP/1.1.
func (s *story) dialSilentMember(ctx context.Context, address string) (net.Conn, error) {
	conn, err := s.Cluster.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	conn.Close()
	ours, silent := net.Pipe()
	go io.Copy(io.Discard, silent)
	return ours, nil
}

func TestFirstRelayedClientOfGRPCModeAvoidsAPartitionedMember(t *testing.T) {
	play(t, Config{Endpoints: []string{three[1], three[0]}, GRPC: &GRPCConfig{}}, "", func(s *story) {
		s.Set(func() { s.Members[0].Away, s.Members[1].CutOff = 10*time.Millisecond, true })
		time.Sleep(10 * time.Second)
		s.connectsWithoutGRPC()
		s.after(100*time.Millisecond, "b has long been cut off", "a")
	})
}

// Without clients, the picker checks so rarely that it has not found the partition yet.
func TestFirstRelayedClientOfGRPCModeWaitsForACurrentView(t *testing.T) {
	play(t, Config{Endpoints: []string{three[1], three[0]}, GRPC: &GRPCConfig{}}, "", func(s *story) {
		time.Sleep(30 * time.Second)
		s.Set(func() { s.Members[1].CutOff = true })
		s.connectsWithoutGRPC()
		s.after(time.Second, "b has just been cut off", "a")
	})
}

// The picker admits the first majority that passes, so that no call waits for a host that is down. The relay shares its view.
func TestRelayedClientOfGRPCModeGoesToThePreferredMemberOnceThatIsHealthy(t *testing.T) {
	isDistant := func(s *story) { s.Members[0].Away = 200 * time.Millisecond }
	playPrepared(t, Config{Endpoints: three, Prefer: First, GRPC: &GRPCConfig{}}, isDistant, func(s *story) {
		time.Sleep(50 * time.Millisecond)
		early := s.connectsWithoutGRPC()
		time.Sleep(5 * time.Second)
		if at := s.at(); at != "b" && at != "c" {
			s.Errorf("before a has passed a check: connections at %q, want one at b or c", at)
		}
		early.Close()
		s.connectsWithoutGRPC()
		s.after(time.Second, "a is healthy", "a")
	})
}

func TestFirstRelayedClientOfGRPCModeOutlivesTheOnlySeed(t *testing.T) {
	play(t, Config{Endpoints: three[1:2], Cluster: true, Prefer: Leader, GRPC: &GRPCConfig{}}, "", func(s *story) {
		time.Sleep(10 * time.Second)
		s.Members[1].Stop()
		time.Sleep(10 * time.Second)
		s.connectsWithoutGRPC()
		s.after(time.Second, "b is down", "a")
	})
}

func TestGRPCModeWarnsOnceRelayedClientsAreUnprotected(t *testing.T) {
	logged := captureLog(t)
	const balancer = "10.0.0.9:2379"
	play(t, Config{Endpoints: []string{balancer}, GRPC: &GRPCConfig{}}, "", func(s *story) {
		s.Set(func() { s.Routes = map[string][]*fakemember.Member{balancer: s.Members} })
		time.Sleep(time.Minute)
		if page := s.healthPage(); strings.Contains(page, "warning") {
			s.Errorf("while nothing is relayed: %s", page)
		}
		s.connectsWithoutGRPC()
		time.Sleep(time.Minute)
		if page := s.healthPage(); !strings.Contains(page, "warning members_unreachable: for relayed connections") {
			s.Errorf("with a relayed client: %s", page)
		}
		s.Set(func() { s.Members[1].CutOff = true })
		s.after(time.Minute, "closing the connection would not take it to another member", "i")
	})
	if n := strings.Count(logged.String(), "members_unreachable"); n != 1 {
		t.Errorf("logged %d times:\n%s", n, logged)
	}
}

func TestGRPCModeClosesRelayedConnectionsOnThePickersView(t *testing.T) {
	play(t, Config{Endpoints: []string{three[1], three[0]}, GRPC: &GRPCConfig{}}, "", func(s *story) {
		s.connectsWithoutGRPC()
		s.after(time.Minute, "all are healthy", "b")
		s.Set(func() { s.Members[1].Lost = true })
		s.after(time.Second, "b has lost its quorum", "")
		s.connectsWithoutGRPC()
		// The relay has been without clients, so it may first wait for a round, in which b misses its check.
		s.after(150*time.Millisecond, "the client comes back", "a")
	})
}

func TestGRPCModeSparesRelayedConnectionsToASlowLeader(t *testing.T) {
	play(t, Config{Endpoints: three[:2], GRPC: &GRPCConfig{}}, "", func(s *story) {
		s.connectsWithoutGRPC()
		time.Sleep(time.Second)
		s.Set(func() { s.Members[0].Away = 700 * time.Millisecond })
		s.after(20*time.Second, "the leader is slow", "a")
	})
}

// A prober of the relay's own would check four times a second, on top of the picker's.
func TestRelayedClientOfGRPCModeSharesTheChecksOfThePicker(t *testing.T) {
	play(t, Config{Endpoints: three, GRPC: &GRPCConfig{}}, "", func(s *story) {
		checksInAMinute := func() int {
			before := s.Members[1].Requests("Range")
			time.Sleep(time.Minute)
			return s.Members[1].Requests("Range") - before
		}
		time.Sleep(time.Minute)
		without := checksInAMinute()
		s.connectsWithoutGRPC()
		if with := checksInAMinute(); without > 4 || with < 115 || with > 125 {
			s.Errorf("a member gets %d checks a minute, and %d with a relayed client, want 3 and 120", without, with)
		}
	})
}

func TestRelayedClientsOfGRPCModeFailOverBehindALoadBalancerWithCluster(t *testing.T) {
	const balancer = "10.0.0.9:2379"
	play(t, Config{Endpoints: []string{balancer}, Cluster: true, Prefer: Leader, GRPC: &GRPCConfig{}}, "", func(s *story) {
		s.Set(func() {
			s.Routes = map[string][]*fakemember.Member{balancer: s.Members, three[0]: s.Members[:1], three[1]: s.Members[1:2], three[2]: s.Members[2:]}
		})
		time.Sleep(time.Minute)
		s.connectsWithoutGRPC()
		s.after(time.Second, "it goes to the address that the leader advertises", "a")
		if page := s.healthPage(); strings.Contains(page, "members_unreachable") {
			s.Error(page)
		}
	})
}

func TestGRPCModeWithClusterWaitsForTheURLsOfRestartedMembers(t *testing.T) {
	const balancer = "10.0.0.9:2379"
	for unreachableFor, want := range map[time.Duration]bool{35 * time.Second: false, 55 * time.Second: true} {
		logged := captureLog(t)
		play(t, Config{Endpoints: []string{balancer}, Cluster: true, GRPC: &GRPCConfig{}}, "", func(s *story) {
			s.Set(func() { s.Routes = map[string][]*fakemember.Member{balancer: s.Members} })
			client := s.connectsWithoutGRPC()
			time.Sleep(unreachableFor)
			page := s.healthPage()
			if strings.Contains(page, "members_unreachable") != want || strings.Contains(page, "--cluster") {
				s.Errorf("the URLs have been unreachable for %v: %s", unreachableFor, page)
			}
			for i, address := range three {
				s.Set(func() { s.Routes[address] = s.Members[i : i+1] })
			}
			client.Close()
			time.Sleep(9 * time.Minute) // Only every 16th survey of discovery tries the URLs again.
			if page := s.healthPage(); strings.Contains(page, "members_unreachable") {
				s.Errorf("the URLs are reachable again after %v: %s", unreachableFor, page)
			}
		})
		if text := logged.String(); strings.Contains(text, "members_unreachable") != want || strings.Contains(text, "--cluster") {
			t.Errorf("the URLs were unreachable for %v, and the log says:\n%s", unreachableFor, text)
		}
	}
}

func TestFirstRelayedClientDoesNotWaitForAPendingWarning(t *testing.T) {
	const alias = "10.0.0.9:2379"
	route := func(s *story) { s.Routes = map[string][]*fakemember.Member{alias: s.Members[:1]} }
	for _, mode := range []*GRPCConfig{nil, {}} {
		playPrepared(t, Config{Endpoints: []string{alias}, GRPC: mode}, route, func(s *story) {
			s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
			s.connectsWithoutGRPC()
			s.after(500*time.Millisecond, "the first survey has ended", "i")
		})
	}
}
