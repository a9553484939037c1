package admin

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/tap"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const ourCluster, otherCluster = 0xc1, 0xc2

// recordingMember answers reads for its cluster, and counts the calls that carry a token or a password.
type recordingMember struct {
	pb.UnimplementedKVServer
	cluster     uint64
	readErr     error
	credentials atomic.Int64
}

func (m *recordingMember) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{ClusterId: m.cluster, MemberId: 1}}, m.readErr
}

func (m *recordingMember) serve(t *testing.T, lis net.Listener) *grpc.Server {
	server := grpc.NewServer(grpc.InTapHandle(func(ctx context.Context, call *tap.Info) (context.Context, error) {
		if membership.TokenOf(call.Header) != "" || call.FullMethodName == pb.Auth_Authenticate_FullMethodName {
			m.credentials.Add(1)
		}
		return ctx, nil
	}))
	pb.RegisterKVServer(server, m)
	go server.Serve(lis)
	t.Cleanup(server.Stop)
	return server
}

// loggedInClient has a token and the member list of ourCluster.
func loggedInClient(given ...endpoint.Endpoint) *Client {
	c := newClient("", given...)
	c.roster.Cluster = ourCluster
	c.login = membership.NewLogin("", "")
	c.login.Adopt("root", "secret", "token")
	return c
}

func TestWhichServersGetTheCredentials(t *testing.T) {
	for _, tt := range []struct {
		name   string
		member *recordingMember
		given  bool
		want   bool
	}{
		{name: "our cluster", member: &recordingMember{cluster: ourCluster}, want: true},
		{name: "another cluster", member: &recordingMember{cluster: otherCluster}},
		{name: "no cluster ID", member: &recordingMember{}},
		{name: "no answer without a login", member: &recordingMember{readErr: rpctypes.ErrGRPCUserEmpty}},
		{name: "a given endpoint", member: &recordingMember{readErr: rpctypes.ErrGRPCUserEmpty}, given: true, want: true},
	} {
		lis, e := listen(t)
		tt.member.serve(t, lis)
		given := endpoints(t, "http://given")
		if tt.given {
			given = append(given, e)
		}
		if state, _, _ := loggedInClient(given...).check(t.Context(), e); !state.Read {
			t.Errorf("%s: the member was not checked: %s", tt.name, state.Reason)
		}
		if got := tt.member.credentials.Swap(0) > 0; got != tt.want {
			t.Errorf("%s: the check sent credentials: %v", tt.name, got)
		}
		drain := Drain{Member: Member{Endpoint: e}, client: loggedInClient(given...)}
		_ = drain.transferLeadership(t.Context(), Member{ID: 2}) // The member does not implement it.
		if got := tt.member.credentials.Load() > 0; got != tt.want {
			t.Errorf("%s: the transfer sent credentials: %v", tt.name, got)
		}
	}
}

// keptListener stays open for the next server.
type keptListener struct {
	net.Listener
	accepted bool
}

// Accept hands out one connection, which the server goes on serving after the error.
func (l *keptListener) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.Listener.Accept()
}

func (*keptListener) Close() error { return nil }

func TestServerThatTakesOverACheckedAddressGetsNoCredentials(t *testing.T) {
	lis, e := listen(t)
	ours, other := &recordingMember{cluster: ourCluster}, &recordingMember{cluster: otherCluster}
	first := ours.serve(t, &keptListener{Listener: lis})
	c := loggedInClient(endpoints(t, "http://given")...)
	conn, err := open(t.Context(), c.config, e)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	login, err := c.loginFor(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}

	other.serve(t, lis)
	first.Stop()
	conn.WaitForStateChange(t.Context(), connectivity.Ready)
	_, err = membership.CheckRead(t.Context(), login.Conn(conn))
	if other.credentials.Load() != 0 || !strings.Contains(membership.Explain(err), errReconnect.Error()) {
		t.Errorf("got %v, and the other cluster got credentials %d times", err, other.credentials.Load())
	}
}

func TestCredentialsAreNotDowngradedToPlainText(t *testing.T) {
	lis, e := listen(t)
	member := &recordingMember{cluster: ourCluster}
	member.serve(t, lis)
	for given, want := range map[string]bool{"https://a": false, "http://a": true} {
		loggedInClient(endpoints(t, given)...).check(t.Context(), e)
		if got := member.credentials.Swap(0) > 0; got != want {
			t.Errorf("given %s, a plain-text URL gets the credentials: %v", given, got)
		}
	}
}
