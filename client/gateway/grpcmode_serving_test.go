package gateway

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

type servingStatus = healthpb.HealthCheckResponse_ServingStatus

const serving, notServing = healthpb.HealthCheckResponse_SERVING, healthpb.HealthCheckResponse_NOT_SERVING

// servingStory has members with gRPC's health service, as etcd has, and a client of that service at the gateway.
type servingStory struct {
	*story
	services []*health.Server
	client   healthpb.HealthClient
}

// playServing begins as the gateway starts.
func playServing(t *testing.T, endpoints []string, tell func(*servingStory)) {
	s := &servingStory{}
	addServices := func(base *story) {
		s.story = base
		for _, m := range s.Members {
			service := health.NewServer()
			s.services = append(s.services, service)
			m.Extra = func(server *grpc.Server) { healthpb.RegisterHealthServer(server, service) }
		}
	}
	playPrepared(t, Config{Endpoints: endpoints, GRPC: &GRPCConfig{}}, addServices, func(*story) {
		conn, err := grpc.NewClient("passthrough:///gateway", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.lis.DialContext(ctx) }))
		if err != nil {
			s.Fatal(err)
		}
		defer conn.Close()
		s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
		s.client = healthpb.NewHealthClient(conn)
		tell(s)
	})
}

// defragment makes these members say NOT_SERVING, and the others SERVING.
func (s *servingStory) defragment(members ...int) {
	for i, service := range s.services {
		if slices.Contains(members, i) {
			service.SetServingStatus("", notServing)
		} else {
			service.SetServingStatus("", serving)
		}
	}
}

// watch opens a health stream. The function that it returns waits, and checks what has arrived since its last call.
func (s *servingStory) watch(ctx context.Context, service string) (expect func(time.Duration, ...servingStatus)) {
	stream, err := s.client.Watch(ctx, &healthpb.HealthCheckRequest{Service: service})
	if err != nil {
		s.Fatal(err)
	}
	var mu sync.Mutex
	var got []servingStatus
	var ended error
	go func() {
		for ended == nil {
			response, err := stream.Recv()
			mu.Lock()
			got, ended = append(got, response.GetStatus()), err
			mu.Unlock()
		}
	}()
	return func(wait time.Duration, want ...servingStatus) {
		s.Helper()
		time.Sleep(wait)
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(got, want) {
			s.Errorf("Watch has said %v (error: %v), want %v", got, ended, want)
		}
		got = nil
	}
}

// check calls Check often enough for round robin to reach each member.
func (s *servingStory) check(within time.Duration, want servingStatus) {
	s.Helper()
	for range s.Members {
		ctx, cancel := context.WithTimeout(s.Context(), within)
		response, err := s.client.Check(ctx, &healthpb.HealthCheckRequest{})
		if cancel(); response.GetStatus() != want {
			s.Errorf("Check says %v (error: %v), want %v", response.GetStatus(), err, want)
		}
	}
}

func TestGatewayIsServingWhileAnyMemberIs(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		expect := s.watch(s.Context(), "")
		// The members change between two checks. Otherwise, one could answer before a change and another after it.
		expect(1525*time.Millisecond, serving)
		for _, members := range [][]int{{0}, {1}, {2}, {0, 2}, {1, 2}} {
			s.defragment(members...)
			expect(3 * time.Second)
			s.check(time.Millisecond, serving)
			for range s.Members {
				if list, err := s.client.List(s.Context(), &healthpb.HealthListRequest{}); list.GetStatuses()[""].GetStatus() != serving {
					s.Errorf("List says %v (error: %v), want SERVING", list, err)
				}
			}
		}
		s.defragment(0, 1, 2)
		s.check(time.Millisecond, notServing)
		expect(1100*time.Millisecond, notServing)
		s.defragment(0, 1)
		expect(110*time.Millisecond, serving)
	})
}

func TestGatewayIsServingAsItsOnlyMemberIs(t *testing.T) {
	playServing(t, three[:1], func(s *servingStory) {
		s.check(time.Second, serving)
		s.defragment(0)
		s.check(time.Millisecond, notServing)
	})
}

func TestGatewayIsServingWithoutAQuorum(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		expect := s.watch(s.Context(), "")
		expect(time.Second, serving)
		s.defragment(0, 1)
		for _, m := range slices.Backward(s.Members) {
			s.Set(func() { m.CutOff = true })
			expect(30 * time.Second)
			s.check(time.Millisecond, serving)
		}
	})
}

func TestServingWaitsForNoFrozenMember(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		time.Sleep(time.Second)
		s.Set(func() { s.Members[0].Unreachable, s.Members[1].Unreachable = true, true })
		s.watch(s.Context(), "")(time.Millisecond, serving)
		s.check(time.Millisecond, serving)
		s.defragment(2)
		s.check(3*time.Second, notServing)
	})
}

func TestServingWaitsForADistantMember(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		s.Set(func() { s.Members[2].Away = 300 * time.Millisecond })
		s.defragment(0, 1)
		s.check(2*time.Second, serving)
	})
}

// etcd can log a warning for a call that is cancelled.
func TestServingLetsASlowerMemberAnswer(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		time.Sleep(time.Second)
		s.Set(func() {
			for i, m := range s.Members {
				m.Away = time.Duration(i+1) * time.Millisecond
			}
		})
		s.check(2*time.Millisecond, serving)
		time.Sleep(2 * time.Second)
		if cancelled := s.Members[2].Requests("Check cancelled"); cancelled > 0 {
			s.Errorf("%d checks were cancelled", cancelled)
		}
	})
}

func TestServingOutlastsAStallButNotAnOutage(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		freeze := func(frozen bool) {
			s.Set(func() {
				for _, m := range s.Members {
					m.Unreachable = frozen
				}
			})
		}
		expect := s.watch(s.Context(), "")
		expect(time.Second, serving)
		freeze(true)
		expect(time.Minute)
		freeze(false)
		expect(time.Second)
		for _, m := range s.Members {
			m.Stop()
		}
		expect(5 * time.Second)
		expect(4*time.Second, notServing)
		if _, err := s.client.Check(s.Context(), &healthpb.HealthCheckRequest{}); status.Code(err) != codes.Unavailable {
			s.Errorf("Check ends with %v, want Unavailable", err)
		}
	})
}

func TestServingIgnoresARemovedMember(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		time.Sleep(time.Second)
		s.Set(func() { s.Members[2].Removed, s.Members[2].Lost = true, true })
		time.Sleep(2 * time.Minute)
		s.defragment(0, 1)
		s.check(time.Millisecond, notServing)
	})
}

func TestHealthStreamsShareTheirChecks(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		time.Sleep(time.Second)
		checksWith := func(streams int) int {
			ctx, cancel := context.WithCancel(s.Context())
			defer time.Sleep(time.Millisecond)
			defer cancel()
			before := s.Members[2].Requests("Check")
			for range streams {
				s.watch(ctx, "")(time.Microsecond, serving)
			}
			time.Sleep(9500 * time.Millisecond)
			return s.Members[2].Requests("Check") - before
		}
		const pings = 2 // The picker's pings are health checks too.
		if many, none := checksWith(50), checksWith(0); many > 10+pings || none > pings {
			s.Errorf("a member got %d checks for 50 streams and %d after their end, want one a second and none", many, none)
		}
		s.defragment(0, 1, 2)
		s.watch(s.Context(), "")(time.Millisecond, notServing)
	})
}

func TestOtherHealthServicesAreAMembers(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		expect := s.watch(s.Context(), "other")
		expect(time.Second, healthpb.HealthCheckResponse_SERVICE_UNKNOWN)
		if _, err := s.client.Check(s.Context(), &healthpb.HealthCheckRequest{Service: "other"}); status.Code(err) != codes.NotFound {
			s.Errorf("Check ends with %v, want NotFound", err)
		}
		for _, service := range s.services {
			service.SetServingStatus("other", notServing)
		}
		expect(time.Millisecond, notServing)
		if list, err := s.client.List(s.Context(), &healthpb.HealthListRequest{}); list.GetStatuses()["other"].GetStatus() != notServing {
			s.Errorf("List says %v (error: %v), want NOT_SERVING", list, err)
		}
	})
}

// etcd asks for no token here, but a proxy in front of it may.
func TestServingBehindAProxyThatRequiresAToken(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		time.Sleep(time.Second)
		s.Set(func() { s.Token = "secret" })
		ctx := metadata.AppendToOutgoingContext(s.Context(), "token", "secret")
		s.watch(ctx, "")(time.Second, serving)
		if _, err := s.client.Check(ctx, &healthpb.HealthCheckRequest{}); err != nil {
			s.Error(err)
		}
	})
}

// gRPC's clients take Unimplemented to mean that the server is healthy.
func TestMissingHealthServiceStaysUnimplemented(t *testing.T) {
	playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
		client := healthpb.NewHealthClient(conn)
		_, checkErr := client.Check(s.Context(), &healthpb.HealthCheckRequest{})
		stream, watchErr := client.Watch(s.Context(), &healthpb.HealthCheckRequest{})
		if watchErr == nil {
			_, watchErr = stream.Recv()
		}
		if status.Code(checkErr) != codes.Unimplemented || status.Code(watchErr) != codes.Unimplemented {
			s.Errorf("Check ends with %v and Watch with %v, want Unimplemented", checkErr, watchErr)
		}
	})
}

func TestHealthStreamThatRequiresALeaderGoesToAMember(t *testing.T) {
	playServing(t, three, func(s *servingStory) {
		s.watch(clientv3.WithRequireLeader(s.Context()), "")(time.Second, serving)
		if checks := s.Members[0].Requests("Check"); checks > 0 {
			s.Errorf("the gateway has made %d checks to answer the stream itself", checks)
		}
	})
}
