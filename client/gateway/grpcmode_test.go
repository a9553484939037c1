package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// playGRPC gives a story a plain gRPC client, which retries nothing, once the gateway has settled.
func playGRPC(t *testing.T, c Config, tell func(*story, *grpc.ClientConn)) {
	c.Endpoints, c.GRPC = []string{"10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379"}, cmp.Or(c.GRPC, &GRPCConfig{})
	play(t, c, "", func(s *story) {
		var dials atomic.Int32
		conn, err := grpc.NewClient("passthrough:///gateway", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				dials.Add(1)
				return s.lis.DialContext(ctx)
			}))
		if err != nil {
			s.Fatal(err)
		}
		defer conn.Close()
		s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
		time.Sleep(2 * time.Second)
		if tell(s, conn); dials.Load() > 1 {
			s.Errorf("the client has connected %d times", dials.Load())
		}
	})
}

var listAll = &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}

func TestGRPCReadsAreRepeatedAndWritesGoToTheLeader(t *testing.T) {
	for name, fault := range map[string]func(*story){
		"partition": func(s *story) { s.Set(func() { s.Members[1].Lost = true }) },
		"crash": func(s *story) {
			s.Set(func() { s.Members[1].Lost = true })
			time.AfterFunc(10*time.Millisecond, s.Members[1].Stop)
		},
	} {
		playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
			fault(s)
			for range 6 {
				_, readErr := pb.NewKVClient(conn).Range(s.Context(), listAll)
				_, writeErr := pb.NewKVClient(conn).Put(s.Context(), &pb.PutRequest{})
				if err := errors.Join(readErr, writeErr); err != nil {
					s.Errorf("%s: %v", name, err)
				}
			}
			if all, _ := s.Puts(); all != 6 || s.Members[0].Requests("Put") != 6 {
				s.Errorf("%s: %d Puts were sent, want 6 to the leader", name, all)
			}
		})
	}
}

func TestGRPCErrorsArriveUnchangedAndWritesAreSentOnce(t *testing.T) {
	for _, answer := range []error{rpctypes.ErrGRPCNoSpace, rpctypes.ErrGRPCTimeout, rpctypes.ErrGRPCLeaderChanged} {
		playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
			s.Set(func() { s.Members[0].Writes = answer })
			_, err := pb.NewKVClient(conn).Put(s.Context(), &pb.PutRequest{})
			if sent, _ := s.Puts(); !errors.Is(err, answer) || sent != 1 {
				s.Errorf("got %v after %d attempts, want %v after one", err, sent, answer)
			}
		})
	}
}

func TestGRPCRenewalOutlivesItsMember(t *testing.T) {
	playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
		stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(s.Context())
		renew := func() *fakemember.Member {
			err = errors.Join(err, stream.Send(&pb.LeaseKeepAliveRequest{ID: 7}))
			r, recvErr := stream.Recv()
			if err = errors.Join(err, recvErr); err != nil || r.GetID() != 7 {
				s.Fatalf("got %v (%v)", r, err)
			}
			return s.Members[r.GetHeader().GetMemberId()-1]
		}
		first := renew()
		s.Set(func() { first.Deaf = true })
		time.AfterFunc(10*time.Millisecond, first.Stop)
		if renew() == first {
			s.Error("the stopped member has answered")
		}
		if _, err := stream.CloseSend(), stream.RecvMsg(&pb.LeaseKeepAliveResponse{}); err != io.EOF {
			s.Errorf("after a half-close the stream ends with %v", err)
		}
	})
}

func TestGRPCCallsCarryTheCallersTokenAndNeverTheGateways(t *testing.T) {
	playGRPC(t, Config{User: "root", Password: "secret"}, func(s *story, conn *grpc.ClientConn) {
		s.Set(func() { s.Token = "valid" })
		time.Sleep(time.Minute) // The gateway logs in for its checks.
		if s.Members[0].Requests("token") == 0 {
			s.Fatal("the gateway has no token that it could lend")
		}
		if _, err := pb.NewKVClient(conn).Put(s.Context(), &pb.PutRequest{}); !errors.Is(err, rpctypes.ErrGRPCUserEmpty) {
			s.Errorf("without a token: %v", err)
		}
		ctx := metadata.AppendToOutgoingContext(s.Context(), rpctypes.TokenFieldNameGRPC, "valid")
		if _, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{}); err != nil {
			s.Errorf("with a token: %v", err)
		}
	})
}

// etcd logs an error for a call without a token whose certificate names no user.
func TestGRPCCheckBeforeAWriteCarriesTheGatewaysToken(t *testing.T) {
	playGRPC(t, Config{User: "root", Password: "secret"}, func(s *story, conn *grpc.ClientConn) {
		s.Set(func() { s.Token = "valid" })
		time.Sleep(time.Minute)
		leader := s.Members[0]
		reads, tokens := leader.Requests("Range"), leader.Requests("token")
		_, _ = pb.NewKVClient(conn).Put(s.Context(), &pb.PutRequest{}) // It has no token, and is refused.
		if reads, tokens = leader.Requests("Range")-reads, leader.Requests("token")-tokens; reads == 0 || tokens < reads {
			s.Errorf("the leader got %d reads and %d tokens, want a token with each read", reads, tokens)
		}
	})
}

func TestGRPCMemberListNamesTheGatewayOnRequest(t *testing.T) {
	for advertised, want := range map[string][]string{
		"":                       {"http://10.0.0.2:2379"},
		"http://gateway:23790":   {"http://gateway:23790"},
		"http://a:1, http://b:2": {"http://a:1", "http://b:2"},
		"http://[::1]:23790/":    {"http://[::1]:23790"},
	} {
		playGRPC(t, Config{GRPC: &GRPCConfig{AdvertiseClientURL: advertised}}, func(s *story, conn *grpc.ClientConn) {
			list, err := pb.NewClusterClient(conn).MemberList(s.Context(), &pb.MemberListRequest{})
			if err != nil || len(list.Members) != 3 || !slices.Equal(list.Members[1].ClientURLs, want) {
				s.Errorf("got %v (%v), want the second member at %s", list, err, want)
			}
			time.Sleep(time.Second)
			if page := s.healthPage(); strings.Contains(page, "warning member_list: ") != (advertised == "") {
				s.Errorf("with the URL %q, /health says:\n%s", advertised, page)
			}
		})
	}
}

func TestGRPCRefusesAtOnceBeyondItsLimits(t *testing.T) {
	playGRPC(t, Config{GRPC: &GRPCConfig{MaxRequestBytes: 1000}}, func(s *story, conn *grpc.ClientConn) {
		kv, began := pb.NewKVClient(conn), time.Now()
		if _, err := kv.Put(s.Context(), &pb.PutRequest{Value: make([]byte, 1001)}); status.Code(err) != codes.ResourceExhausted {
			s.Errorf("a large request: %v", err)
		}
		if _, err := kv.Put(metadata.AppendToOutgoingContext(s.Context(), "large", strings.Repeat("x", forward.MaxHeaderBytes)), &pb.PutRequest{}); err == nil {
			s.Error("a large header was accepted")
		}
		if sent, _ := s.Puts(); sent > 0 || time.Since(began) > 0 {
			s.Errorf("%d Puts were forwarded, and the refusals took %v", sent, time.Since(began))
		}
		if _, err := kv.Range(s.Context(), listAll); err != nil {
			s.Errorf("afterwards: %v", err)
		}
	})
}

func TestTLSClientOfAGatewayWithoutACertificateIsRefusedAndNamed(t *testing.T) {
	logged := captureLog(t)
	playGRPC(t, Config{}, func(s *story, _ *grpc.ClientConn) {
		truncated := s.connects() // Its refusal must not hide the next one.
		io.WriteString(truncated, "P")
		truncated.Close()
		for range 2 {
			client := s.connects()
			io.WriteString(client, "\x16\x03\x01")
			if _, err := client.Read(make([]byte, 1)); err != io.EOF || s.relay.IsInUse() {
				s.Errorf("the client reads %v while the relay has %+v, want EOF and no connection", err, s.relay.Usage())
			}
		}
	})
	refusal := regexp.MustCompile(`WARN .*speaks TLS.* client=pipe remedy=.*--cert-file.*--grpc=false`)
	if n := len(refusal.FindAllString(logged.String(), -1)); n != 1 {
		t.Errorf("logged %d times:\n%s", n, logged)
	}
}

func TestGRPCKeepaliveEndsWithItsClientWhileItIsReopened(t *testing.T) {
	playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
		ctx, leave := context.WithCancel(s.Context())
		defer leave()
		stream, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
		if err != nil {
			s.Fatal(err)
		}
		stream.Send(&pb.LeaseKeepAliveRequest{ID: 7})
		r, err := stream.Recv()
		if err != nil {
			s.Fatal(err)
		}
		s.Members[r.GetHeader().GetMemberId()-1].Stop()
		time.Sleep(50 * time.Millisecond)
		leave()
		time.Sleep(time.Second)
		if stacks := make([]byte, 1<<22); bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("lease.(*stream).RecvMsg")) {
			s.Error("the handler is still running")
		}
	})
}

func TestGRPCAcceptsCompressedCalls(t *testing.T) {
	playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
		// Nothing but the gateway links the compressor into this test.
		if _, err := pb.NewKVClient(conn).Put(s.Context(), &pb.PutRequest{}, grpc.UseCompressor("gzip")); err != nil {
			s.Error(err)
		}
	})
}

func TestGRPCShowsASimpleTokenToEveryMemberWhileItIsUsed(t *testing.T) {
	for token, wanted := range map[string]int{"prefix.12": 3, "a.web.token": 0} {
		playGRPC(t, Config{}, func(s *story, conn *grpc.ClientConn) {
			ctx := metadata.AppendToOutgoingContext(s.Context(), rpctypes.TokenFieldNameGRPC, token)
			for range 55 {
				if _, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{}); err != nil {
					s.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			time.Sleep(2 * time.Minute) // A refresh that went on would show six more times.
			for _, follower := range s.Members[1:] {
				if got := follower.Requests("token"); got != wanted {
					s.Errorf("a follower has seen %q %d times, want %d", token, got, wanted)
				}
			}
		})
	}
}
