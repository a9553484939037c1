package command

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// loginMember is a member that accepts the password "secret", with a shim on the same port.
type loginMember struct {
	*stubMember
	pb.UnimplementedAuthServer
	shim                   *healthsvc.Server
	etcdTokens, shimTokens atomic.Int64 // Calls that carried a token.
	logins                 atomic.Int64
}

func (m *loginMember) Authenticate(_ context.Context, req *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	m.logins.Add(1)
	if req.GetPassword() != "secret" {
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	return &pb.AuthenticateResponse{Token: "token"}, nil
}

func (m *loginMember) intercept(ctx context.Context, method string) {
	tokens := &m.etcdTokens
	if strings.HasPrefix(method, "/grpc.health.") {
		tokens = &m.shimTokens
		report := membership.Report{Member: membership.ID(m.header.MemberId), Quorum: true, Draining: strings.HasSuffix(method, "Watch")}
		m.shim.Publish(healthsvc.State{Report: report, Serving: true, Read: true})
	}
	tokens.Add(int64(len(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC))))
}

// startLoginMember adds the member "last" to the others' member list.
func startLoginMember(t *testing.T, cluster uint64, others ...*pb.Member) *loginMember {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := lis.Addr().String()
	m := &loginMember{shim: healthsvc.NewServer(), stubMember: &stubMember{
		address: address,
		header:  &pb.ResponseHeader{ClusterId: cluster, MemberId: 9},
		roster:  append(others, &pb.Member{ID: 9, Name: "last", ClientURLs: []string{"http://" + address}}),
	}}
	server := grpc.NewServer(
		grpc.UnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			m.intercept(ctx, info.FullMethod)
			return next(ctx, req)
		}),
		grpc.StreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			m.intercept(stream.Context(), info.FullMethod)
			return next(srv, stream)
		}))
	pb.RegisterKVServer(server, m)
	pb.RegisterClusterServer(server, m)
	pb.RegisterMaintenanceServer(server, m)
	pb.RegisterAuthServer(server, m)
	healthpb.RegisterHealthServer(server, m.shim)
	go server.Serve(lis)
	t.Cleanup(server.Stop)
	return m
}

// expectExit runs a command without a terminal, and checks its exit code and combined output.
func expectExit(t *testing.T, wantCode int, wantOutput string, args ...string) {
	t.Helper()
	out, cmd := new(output), newCommandWithLongTimeouts(t)
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(out)
	cmd.SetErr(out)
	code := execute(t.Context(), cmd, args)
	if code != wantCode || !regexp.MustCompile(wantOutput).MatchString(out.String()) || strings.Contains(out.String(), "secret") {
		t.Errorf("%q: exit code %d, want %d, %q and no password in:\n%s", args, code, wantCode, wantOutput, out)
	}
}

func tempFile(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOutageIsNotBadInput(t *testing.T) {
	down, refusing := "127.0.0.1:"+testport.Free(t), listen(t, "", "", nil) // The latter has no member list.
	for endpoints, want := range map[string]int{down: 2, down + "," + refusing: 3, refusing + "," + down: 3} {
		expectExit(t, want, "cannot list the members", "status", "--cluster", "--endpoints", endpoints)
	}
}

func TestMixedClustersAreRefusedWhileTheFirstEndpointIsDown(t *testing.T) {
	endpoints := "127.0.0.1:" + testport.Free(t) + "," + startLoginMember(t, 0xa).address + "," + startLoginMember(t, 0xb).address
	for _, command := range []string{"status", "status --cluster", "status --without last", "drain last"} {
		expectExit(t, 3, "different clusters, a and b", append(strings.Fields(command), "--endpoints", endpoints, "--shim-port", testport.Free(t))...)
	}
}

func TestWrongPasswordIsBadInput(t *testing.T) {
	address := startLoginMember(t, 1).address
	t.Setenv("ETCDCTL_ENDPOINTS", address)
	t.Setenv("ETCDCTL_USER", "root:not-secret")
	t.Setenv("ETCDCTL_PASSWORD", "other-secret")
	expectExit(t, 3, `ETCDCTL_USER\n.*--user root:\.\.\.: wrong user or password`, "status", "--endpoints", address, "--shim-port", testport.Free(t))
}

func TestUnusableCertificateFileIsBadInput(t *testing.T) {
	member := "127.0.0.1:" + testport.Free(t)
	for contents, want := range map[string]string{"": "ca.crt .*certificate.* PEM", string(newCA(t, t.TempDir(), "ca").Cert.Raw): `ca.crt: line \d+ has a control character`} {
		file := tempFile(t, "ca.crt", contents)
		expectExit(t, 3, want, "status", "--endpoints", member, "--shim-port", testport.Free(t), "--cacert", file)
		expectExit(t, 3, want, "drain", "m1", "--endpoints", member, "--cacert", file)
		expectExit(t, 3, want, "serve", "--etcd-endpoint", member, "--cert-file", file, "--key-file", file)
		expectExit(t, 3, want, "gateway", "--endpoints", member, "--cert", file, "--key", file)
	}
}

func TestStatusJSONOfASlowDisk(t *testing.T) {
	var out bytes.Buffer
	if err := writeJSON(&out, []admin.Member{{DiskLatency: time.Second, SlowDisk: true}}); err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{`"disk_latency_ns": 1000000000`, `"slow_disk": true`} {
		if !strings.Contains(out.String(), field) {
			t.Errorf("no %s in %s", field, &out)
		}
	}
}
