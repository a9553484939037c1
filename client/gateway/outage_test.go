package gateway

import (
	"context"
	"net"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// outageStory has members that can crash and start again.
type outageStory struct {
	*story
	sockets []net.Conn // Those to the members. The cluster's lock guards them.
}

// playOutage gives a story a connected gRPC client, which fills the gateway's limit of connections.
func playOutage(t *testing.T, tell func(*outageStory, *grpc.ClientConn)) {
	s := &outageStory{}
	prepare := func(base *story) {
		s.story = base
		for _, m := range s.Members {
			m.Extra = func(server *grpc.Server) { healthpb.RegisterHealthServer(server, health.NewServer()) }
			m.Wrap = func(conn net.Conn) net.Conn {
				s.Set(func() { s.sockets = append(s.sockets, conn) })
				return conn
			}
		}
	}
	playPrepared(t, Config{Endpoints: three, MaxConnections: 1, GRPC: &GRPCConfig{}}, prepare, func(*story) {
		s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
		conn := s.connectsWithGRPC()
		time.Sleep(2 * time.Second)
		tell(s, conn)
	})
}

// connectsWithGRPC adds a client that outlives the gateway.
func (s *outageStory) connectsWithGRPC() *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///gateway", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.lis.DialContext(ctx) }))
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { conn.Close() })
	conn.Connect()
	return conn
}

func (s *outageStory) setAll(change func(*fakemember.Member)) {
	for _, m := range s.Members {
		s.Set(func() { change(m) })
	}
}

func (s *outageStory) stopAll() {
	s.setAll(func(m *fakemember.Member) { m.Down = true })
	var open []net.Conn
	s.Set(func() { open, s.sockets = s.sockets, nil })
	for _, conn := range open {
		conn.Close()
	}
}

func (s *outageStory) startAll() { s.setAll(func(m *fakemember.Member) { m.Down = false }) }

func TestOnlyAnOutageOfAllMembersDisconnectsGRPCClients(t *testing.T) {
	for name, tt := range map[string]struct {
		fault func(*outageStory)
		stays bool
	}{
		"no quorum":       {func(s *outageStory) { s.setAll(func(m *fakemember.Member) { m.CutOff = true }) }, true},
		"all are silent":  {func(s *outageStory) { s.setAll(func(m *fakemember.Member) { m.Unreachable = true }) }, true},
		"two are down":    {func(s *outageStory) { s.Members[0].Stop(); s.Members[1].Stop() }, true},
		"a quick restart": {func(s *outageStory) { s.stopAll(); time.AfterFunc(4*time.Second, s.startAll) }, true},
		"all are down":    {(*outageStory).stopAll, false},
		"all are down, and one host is silent": {func(s *outageStory) {
			s.Set(func() { s.Routes = map[string][]*fakemember.Member{three[0]: nil} })
			s.stopAll()
		}, false},
	} {
		playOutage(t, func(s *outageStory, conn *grpc.ClientConn) {
			tt.fault(s)
			for _, wait := range []time.Duration{6200 * time.Millisecond, time.Minute} {
				if time.Sleep(wait); (conn.GetState() == connectivity.Ready) != tt.stays {
					s.Errorf("%s: the client is %v after %v", name, conn.GetState(), wait)
				}
			}
		})
	}
}

func TestConnectionFromBeforeAnOutageLeavesRoomForItsReplacement(t *testing.T) {
	playOutage(t, func(s *outageStory, conn *grpc.ClientConn) {
		if _, err := healthpb.NewHealthClient(conn).Watch(s.Context(), &healthpb.HealthCheckRequest{}); err != nil {
			s.Fatal(err)
		}
		time.Sleep(time.Second)
		for outage := range 2 {
			s.stopAll()
			time.Sleep(12 * time.Second)
			s.startAll()
			time.Sleep(10 * time.Second)
			if _, err := pb.NewKVClient(conn).Range(s.Context(), listAll); err != nil {
				s.Errorf("after outage %d: %v", outage, err)
			}
		}
		if _, err := pb.NewKVClient(s.connectsWithGRPC()).Range(s.Context(), listAll); err == nil {
			s.Error("a client beyond the limit was served")
		}
	})
}
