package gateway

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

const (
	// quickStop leaves the next process a third of the 0.3 s for which a restart may delay a call.
	quickStop = 200 * time.Millisecond
	// slowAnswer is far beyond quickStop, and within the second that calls in flight have.
	slowAnswer = 700 * time.Millisecond
	// snapshotBytes is several times the flow-control window of the client.
	snapshotBytes = 200 << 10

	observeMethod, lockMethod, campaignMethod = "/v3electionpb.Election/Observe", "/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"
)

// stopStory is a gateway in front of one member that speaks gRPC and HTTP.
type stopStory struct {
	*testing.T
	*gateway
	lis     *fakemember.Listener
	signal  context.CancelFunc
	running sync.WaitGroup
}

// answerCalls is the gRPC side of a member that takes the given time for a Put or a renewal. It never answers a Txn, so a Lock
// keeps waiting.
func answerCalls(delay time.Duration) grpc.StreamHandler {
	return func(_ any, s grpc.ServerStream) error {
		name, _ := grpc.MethodFromServerStream(s)
		for s.RecvMsg(&emptypb.Empty{}) == nil {
			switch name {
			case pb.Lease_LeaseKeepAlive_FullMethodName:
				time.Sleep(delay)
				s.SendMsg(&pb.LeaseKeepAliveResponse{TTL: 5})
			case pb.KV_Put_FullMethodName:
				time.Sleep(delay)
				return s.SendMsg(&pb.PutResponse{})
			case pb.Maintenance_Snapshot_FullMethodName:
				time.Sleep(delay)
				return s.SendMsg(&pb.SnapshotResponse{Blob: make([]byte, snapshotBytes)})
			case pb.Watch_Watch_FullMethodName, observeMethod, healthpb.Health_Watch_FullMethodName, pb.KV_Txn_FullMethodName:
				<-s.Context().Done()
			default:
				return s.SendMsg(&emptypb.Empty{})
			}
		}
		return nil
	}
}

func startStopMember(t *testing.T, delay time.Duration) *fakemember.Listener {
	lis, calls := fakemember.Listen(), grpc.NewServer(grpc.UnknownServiceHandler(answerCalls(delay)))
	server := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			calls.ServeHTTP(w, r)
			return
		}
		switch io.Copy(io.Discard, r.Body); {
		case r.URL.Path == "/v3/kv/range": // This answer to the gateway's probe admits JSON.
			http.Error(w, `{"code":3}`, http.StatusBadRequest)
		case r.URL.Query().Has("wait"):
			<-r.Context().Done()
		default:
			time.Sleep(delay)
		}
	})}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(lis)
	t.Cleanup(func() { server.Close() })
	return lis
}

// playStop runs a subtest in a bubble. Without a mode, the gateway is a relay. See answerCalls for the delay.
func playStop(t *testing.T, name string, mode *GRPCConfig, delay time.Duration, tell func(*stopStory)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) }) // The member's handlers and the picker's connections end meanwhile.
			member, lis := startStopMember(t, delay), fakemember.Listen()
			ctx, signal := context.WithCancel(t.Context())
			s := &stopStory{T: t, lis: lis, signal: signal, gateway: newGateway(Config{Endpoints: three[:1], NoDiscovery: true, MaxConnections: 10, GRPC: mode, Relay: mode == nil}, lis)}
			s.dialer = func(ctx context.Context, _ string) (net.Conn, error) { return member.DialContext(ctx) }
			given, err := s.source().Read()
			s.must(err)
			s.running.Go(func() { s.run(ctx, given) })
			defer s.running.Wait()
			defer signal()
			time.Sleep(startupWait)
			tell(s)
		})
	})
}

func (s *stopStory) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *stopStory) stopsWithin(limit time.Duration) {
	s.Helper()
	synctest.Wait()
	began := time.Now()
	s.signal()
	if s.running.Wait(); time.Since(began) > limit {
		s.Errorf("the stop took %v, want at most %v", time.Since(began), limit)
	}
}

func (s *stopStory) connect() net.Conn {
	conn, err := s.lis.DialContext(s.Context())
	s.must(err)
	s.Cleanup(func() { conn.Close() })
	return conn
}

func (s *stopStory) dial(conn net.Conn) *grpc.ClientConn {
	channel, err := grpc.NewClient("passthrough:///gateway", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return conn, nil }))
	s.must(err)
	s.Cleanup(func() { channel.Close() })
	return channel
}

// open begins a gRPC call of any kind with an empty request.
func (s *stopStory) open(conn net.Conn, method string) grpc.ClientStream {
	stream, err := s.dial(conn).NewStream(s.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	s.must(err)
	s.must(stream.SendMsg(&emptypb.Empty{}))
	return stream
}

// post sends an empty JSON request. The channel gets all that has arrived when the connection ends.
func (s *stopStory) post(conn net.Conn, path string) <-chan string {
	_, err := io.WriteString(conn, "POST "+path+" HTTP/1.1\r\nHost: gateway\r\nContent-Length: 2\r\n\r\n{}")
	s.must(err)
	response := make(chan string, 1)
	go func() {
		all, _ := io.ReadAll(conn)
		response <- string(all)
	}()
	return response
}

func TestStopDoesNotWaitForWhatNeverFinishes(t *testing.T) {
	for _, method := range []string{pb.Watch_Watch_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName, healthpb.Health_Watch_FullMethodName, observeMethod, lockMethod, campaignMethod} {
		playStop(t, method, &GRPCConfig{}, 0, func(s *stopStory) {
			stream := s.open(s.connect(), method)
			time.Sleep(2 * time.Second)
			s.stopsWithin(quickStop)
			var err error
			for err == nil {
				err = stream.RecvMsg(&emptypb.Empty{})
			}
			if status.Code(err) != codes.Unavailable {
				s.Errorf("the call ends with %v, want Unavailable", err)
			}
		})
	}
	for _, path := range []string{"/v3/watch", "/v3beta/watch", "/v3/election/observe", "/v3/lock/lock", "/v3/election/campaign", "/v2/keys/a?wait=true"} {
		playStop(t, path, &GRPCConfig{}, 0, func(s *stopStory) {
			response := s.post(s.connect(), path)
			time.Sleep(2 * time.Second)
			s.stopsWithin(quickStop)
			if got := <-response; got != "" {
				s.Errorf("got %q, want a lost connection", got)
			}
		})
	}
}

func TestStopDoesNotWaitForAStalledClient(t *testing.T) {
	const emptySettings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	for name, sent := range map[string]string{
		"one byte": "P", "half a preface": "PRI", "half a request": "GET /", "ignores GOAWAY": http2.ClientPreface + emptySettings, "relayed": "\x16\x03\x01",
	} {
		playStop(t, name, &GRPCConfig{}, 0, func(s *stopStory) {
			conn := s.connect()
			go io.Copy(io.Discard, conn)
			io.WriteString(conn, sent)
			s.stopsWithin(quickStop)
		})
	}
	server, client := newTLS(t)
	playStop(t, "does not read TLS", &GRPCConfig{ServerTLS: server}, 0, func(s *stopStory) {
		io.WriteString(tls.Client(s.connect(), client), "GET /")
		s.stopsWithin(quickStop)
	})
}

func TestStopDoesNotWaitForAPauseInRenewals(t *testing.T) {
	const interval = 10 * time.Millisecond
	playStop(t, "many leases", &GRPCConfig{}, interval, func(s *stopStory) {
		stream := s.open(s.connect(), pb.Lease_LeaseKeepAlive_FullMethodName)
		go func() {
			for stream.RecvMsg(&emptypb.Empty{}) == nil {
				stream.SendMsg(&emptypb.Empty{})
			}
		}()
		s.stopsWithin(quickStop)
	})
}

// The member is slow enough for the gateway to merge all these renewals, and to leave most of them without a response.
func TestStopDoesNotWaitForMergedRenewals(t *testing.T) {
	const repetitions = 5000
	playStop(t, "clientv3", &GRPCConfig{}, slowAnswer, func(s *stopStory) {
		ctx := metadata.AppendToOutgoingContext(clientv3.WithRequireLeader(s.Context()), rpctypes.MetadataClientAPIVersionKey, "3.7")
		stream, err := pb.NewLeaseClient(s.dial(s.connect())).LeaseKeepAlive(ctx)
		s.must(err)
		go func() {
			for stream.RecvMsg(&emptypb.Empty{}) == nil {
			}
		}()
		for range repetitions {
			s.must(stream.Send(&pb.LeaseKeepAliveRequest{}))
		}
		time.Sleep(2 * slowAnswer)
		s.stopsWithin(quickStop)
	})
}

func TestStopWaitsForCallsInFlightAndNoLonger(t *testing.T) {
	for _, method := range []string{pb.KV_Put_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName, pb.Maintenance_Snapshot_FullMethodName} {
		playStop(t, method, &GRPCConfig{}, slowAnswer, func(s *stopStory) {
			s.open(s.connect(), pb.Watch_Watch_FullMethodName)
			call, result := s.open(s.connect(), method), make(chan error, 1)
			go func() { result <- call.RecvMsg(&emptypb.Empty{}) }()
			s.stopsWithin(slowAnswer + quickStop/2)
			s.must(<-result)
		})
	}
	for _, path := range []string{"/v3/kv/put", "/v3/lease/keepalive", "/v2/keys/a"} {
		playStop(t, path, &GRPCConfig{}, slowAnswer, func(s *stopStory) {
			s.post(s.connect(), "/v3/watch")
			response := s.post(s.connect(), path)
			s.stopsWithin(slowAnswer + quickStop/2)
			if got := <-response; !strings.HasPrefix(got, "HTTP/1.1 200") {
				s.Errorf("got %q", got)
			}
		})
	}
}

func TestStopGivesACallOneSecond(t *testing.T) {
	for _, method := range []string{pb.KV_Txn_FullMethodName, lockMethod} {
		playStop(t, method, &GRPCConfig{}, 0, func(s *stopStory) {
			s.open(s.connect(), method)
			time.Sleep(slowAnswer)
			began := time.Now()
			if s.stopsWithin(time.Second + quickStop/2); time.Since(began) < time.Second {
				s.Errorf("the call was ended after %v", time.Since(began))
			}
		})
	}
}

// The handler of these downloads has returned, and the rest of the response waits for the client's window.
func TestStopWaitsForAQueuedResponse(t *testing.T) {
	playStop(t, "slow reader", &GRPCConfig{}, 0, func(s *stopStory) {
		download := s.open(s.connect(), pb.Maintenance_Snapshot_FullMethodName)
		synctest.Wait()
		s.signal()
		time.Sleep(slowAnswer)
		s.must(download.RecvMsg(&emptypb.Empty{}))
	})
	playStop(t, "never written", &GRPCConfig{}, 0, func(s *stopStory) {
		s.open(s.connect(), pb.Maintenance_Snapshot_FullMethodName)
		time.Sleep(15 * time.Second)
		s.stopsWithin(quickStop)
	})
	playStop(t, "reader has left", &GRPCConfig{}, 0, func(s *stopStory) {
		conn := s.connect()
		s.open(conn, pb.Maintenance_Snapshot_FullMethodName)
		s.open(s.connect(), pb.Watch_Watch_FullMethodName)
		synctest.Wait()
		conn.Close()
		s.stopsWithin(quickStop)
	})
}

func TestStopAnswersARenewalThatIsOnTheWire(t *testing.T) {
	playStop(t, "distant client", &GRPCConfig{}, slowAnswer, func(s *stopStory) {
		stream := s.open(s.connect(), pb.Lease_LeaseKeepAlive_FullMethodName)
		s.must(stream.RecvMsg(&emptypb.Empty{}))
		s.signal()
		time.Sleep(120 * time.Millisecond)
		s.must(stream.SendMsg(&emptypb.Empty{}))
		s.must(stream.RecvMsg(&emptypb.Empty{}))
	})
}

func TestStopServesAConnectionThatWasJustAccepted(t *testing.T) {
	connectAndSignal := func(s *stopStory) net.Conn {
		conn := s.connect()
		s.signal()
		time.Sleep(10 * time.Millisecond)
		return conn
	}
	for name, mode := range map[string]*GRPCConfig{"gRPC": {}, "relay": nil} {
		playStop(t, name, mode, 0, func(s *stopStory) {
			s.must(s.open(connectAndSignal(s), pb.KV_Put_FullMethodName).RecvMsg(&emptypb.Empty{}))
			s.stopsWithin(quickStop)
		})
	}
	playStop(t, "JSON", &GRPCConfig{}, 0, func(s *stopStory) {
		if got := <-s.post(connectAndSignal(s), "/v3/kv/put"); !strings.HasPrefix(got, "HTTP/1.1 200") || !strings.Contains(got, "Connection: close") {
			s.Errorf("got %q, want a response that tells the client to leave", got)
		}
	})
}

func TestJSONHasEndpointsToProbeBeforeTheFirstView(t *testing.T) {
	g := newGateway(Config{Endpoints: three, GRPC: &GRPCConfig{}}, fakemember.Listen())
	defer g.views.close()
	given, err := g.source().Read()
	if err != nil {
		t.Fatal(err)
	}
	m, err := newGRPCMode(g.Config, g.parts, given, g.listener.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer m.channel.Close()
	defer m.calls.Stop()
	if got := g.relay.Endpoints(); len(got) != len(three) {
		t.Errorf("the endpoints are %v, want %v", got, three)
	}
}
