package membership

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
)

// fakeEtcd refuses with err, or answers.
type fakeEtcd struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	err    error
	errors []string
}

var header = &pb.ResponseHeader{ClusterId: 1, MemberId: 2, RaftTerm: 5}

func (f *fakeEtcd) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: header}, f.err
}

func (f *fakeEtcd) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: header, Leader: 3, RaftTerm: 6, Errors: f.errors}, nil
}

func dial(t *testing.T, f *fakeEtcd) *grpc.ClientConn {
	lis := bufconn.Listen(1 << 16)
	srv := grpc.NewServer()
	pb.RegisterKVServer(srv, f)
	pb.RegisterMaintenanceServer(srv, f)
	go srv.Serve(lis)
	conn, err := grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); srv.Stop() })
	return conn
}

func TestCheckQuorum(t *testing.T) {
	for _, tt := range []struct {
		name string
		err  error
		want Report
		why  string // empty: it passes
	}{
		{"an answer", nil, Report{Cluster: 1, Member: 2, Term: 5, Quorum: true}, ""},
		{"permission denied, which comes after consensus", rpctypes.ErrGRPCPermissionDenied, Report{Quorum: true}, ""},
		{"no user", rpctypes.ErrGRPCUserEmpty, Report{Quorum: true}, ""},
		{"no leader", rpctypes.ErrGRPCNoLeader, Report{}, "the member knows no leader"},
		{"learner", rpctypes.ErrGRPCNotSupportedForLearner, Report{Learner: true}, "the member is a learner"},
		{"learner of etcd 3.5", status.Error(codes.Unavailable, "etcdserver: rpc not supported for learner"), Report{Learner: true}, "the member is a learner"},
		{"timeout of etcd", rpctypes.ErrGRPCTimeout, Report{}, "etcdserver: request timed out"},
		{"another server", status.Error(codes.Unimplemented, "unknown service"), Report{}, "what answers there is not etcd: give the address of its client URL"},
		{"silence", status.Error(codes.DeadlineExceeded, ""), Report{}, NoAnswer},
		{"a host that is gone", status.Error(codes.Unavailable, "dial tcp 10.0.0.2:2: i/o timeout"), Report{}, NoAnswer},
		{"frozen after it was connected", status.Error(codes.Unavailable, "keepalive ping failed to receive ACK within timeout"), Report{}, NoAnswer},
		{"plain text to TLS", status.Error(codes.Unavailable, "error reading server preface: connection reset by peer"), Report{},
			"the server closes plain-text connections: if it speaks TLS, use https"},
		{"no client certificate, and the alert is lost", status.Error(codes.Unavailable, "write tcp 10.0.0.1:1->10.0.0.2:2: write: broken pipe"), Report{},
			"the connection breaks: if the server wants a client certificate, give one that it accepts"},
	} {
		got, err := CheckQuorum(t.Context(), dial(t, &fakeEtcd{err: tt.err}))
		if !reflect.DeepEqual(got, tt.want) || Explain(err) != tt.why {
			t.Errorf("%s: %+v, %q; want %+v, %q", tt.name, got, Explain(err), tt.want, tt.why)
		}
	}
}

func TestStatusTellsLeaderAndAlarms(t *testing.T) {
	got, err := Status(t.Context(), dial(t, &fakeEtcd{errors: []string{"etcdserver: no leader", "memberID:1  alarm:NOSPACE", "alarm:CORRUPT"}}))
	want := Report{Cluster: 1, Member: 2, Leader: 3, Term: 6, Alarms: []string{"NOSPACE", "CORRUPT"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
}

// connectionError returns the error of a call to the server, which gets the timeout for the handshake.
func connectionError(t *testing.T, server net.Listener, creds credentials.TransportCredentials, timeout time.Duration) error {
	conn, err := grpc.NewClient(server.Addr().String(), grpc.WithTransportCredentials(creds),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: timeout}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = CheckRead(t.Context(), conn)
	return err
}

func TestExplainWhyThereIsNoConnection(t *testing.T) {
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	secure := httptest.NewTLSServer(nil)
	defer secure.Close()
	for _, tt := range []struct {
		name   string
		server net.Listener
		creds  credentials.TransportCredentials
	}{
		{"a web server, as at the peer port", web.Listener, insecure.NewCredentials()},
		{"a web server with TLS", secure.Listener, credentials.NewTLS(secure.Client().Transport.(*http.Transport).TLSClientConfig.Clone())},
	} {
		const want = "what answers there is not etcd: give the address of its client URL"
		if err := connectionError(t, tt.server, tt.creds, time.Minute); Explain(err) != want {
			t.Errorf("%s: %q (%v), want %q", tt.name, Explain(err), err, want)
		}
	}
}

// A user without a role may ask who leads, and not change it.
func TestExplainWhichUserIsWanted(t *testing.T) {
	for err, want := range map[error]string{
		rpctypes.ErrGRPCUserEmpty:        "etcd requires a login for this call: set a user, which needs no role",
		rpctypes.ErrGRPCPermissionDenied: "permission denied: log in as a user with the role root",
	} {
		if got := Explain(err); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}
