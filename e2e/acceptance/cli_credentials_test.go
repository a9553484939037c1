//go:build acceptance

package acceptance

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/tap"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/membership"
)

// foreignMember belongs to another cluster, and counts the credentials that it is sent.
type foreignMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	url                             string
	tokens, passwords, healthChecks atomic.Int64
}

func startForeignMember(t *testing.T) *foreignMember {
	lis, err := net.Listen("tcp", "127.97.0.1:0") // No shim of another test listens on this address.
	must(t, err)
	m := &foreignMember{url: "http://" + lis.Addr().String()}
	server := grpc.NewServer(grpc.InTapHandle(m.count))
	pb.RegisterKVServer(server, m)
	pb.RegisterMaintenanceServer(server, m)
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(lis)
	t.Cleanup(server.Stop)
	return m
}

func (m *foreignMember) count(ctx context.Context, call *tap.Info) (context.Context, error) {
	if membership.TokenOf(call.Header) != "" {
		m.tokens.Add(1)
	}
	if call.FullMethodName == pb.Auth_Authenticate_FullMethodName {
		m.passwords.Add(1)
	}
	if strings.HasPrefix(call.FullMethodName, "/grpc.health.") {
		m.healthChecks.Add(1)
	}
	return ctx, nil
}

func (*foreignMember) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{ClusterId: 0xf0, MemberId: 0xf1}}, nil
}

// Status rejects every token, which makes a caller log in again.
func (*foreignMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return nil, rpctypes.ErrGRPCInvalidAuthToken
}

func TestAdvertisedURLOfAnotherClusterGetsNoCredentials(t *testing.T) {
	t.Parallel()
	foreign := startForeignMember(t)
	flags := []string{"--bcrypt-cost=4"} // A member reads them whenever it starts.
	c := start(t, cluster.Config{Auth: true, Shims: 3, Etcd: []string{*watchEtcd}, EtcdFlags: flags, ShimFlags: []string{"--move-slow-leader"}})
	misconfigured := followersOf(t, c)[0]
	misconfigured.Shim().Kill()
	misconfigured.Etcd().Kill()
	flags[0] = "--advertise-client-urls=" + foreign.url
	must(t, misconfigured.Start())
	must(t, misconfigured.Ready(harnessContext(t, setupTimeout)))
	leader := leaderOf(t, c)
	requireNoCredentials := func(sender string) {
		t.Helper()
		if tokens, passwords := foreign.tokens.Swap(0), foreign.passwords.Swap(0); tokens+passwords > 0 {
			t.Errorf("%s sent %d tokens and %d passwords to another cluster", sender, tokens, passwords)
		}
	}

	leader.Shim().Kill()
	must(t, leader.StartShim()) // A new shim looks for the others at once.
	eventually(t, shimTimeout, "a shim asks at the advertised URL", func() bool { return foreign.healthChecks.Load() > 0 })
	requireNoCredentials("a shim")

	for command, want := range map[string]string{
		"status --cluster":                         "member f1 answers at its client URL",
		"status --without " + leader.Name:          "must stay",
		"drain " + leader.Name + " -- true":        "must stay",
		"drain " + misconfigured.Name + " -- true": "has no shim",
	} {
		if out, _ := cliRun(t, c, strings.Fields(command)...); !strings.Contains(out, want) {
			t.Errorf("%s does not say %q", command, want)
		}
		requireNoCredentials(command)
	}
}

// With passwords, a learner does not name its cluster to a caller without a login.
func TestCLIUsesTheAdvertisedURLsOfItsOwnCluster(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{TLS: true, Auth: true, Shims: 3, Etcd: []string{*watchEtcd}})
	leader, follower := leaderOf(t, c), followersOf(t, c)[0]
	_, err := c.Add(harnessContext(t, setupTimeout), true)
	must(t, err)
	eventually(t, setupTimeout, "status shows a healthy leader and learner", func() bool {
		out, err := cliRun(t, c, "status", "--cluster", "--endpoints", follower.Endpoint())
		return err == nil && strings.Contains(out, " leader ") && strings.Contains(out, " learner ")
	})
	out, err := cliRun(t, c, "drain", leader.Name, "--endpoints", follower.Endpoint(), "--drain-time=0", "--", "true")
	if err != nil || !strings.Contains(out, "clients to leave") || leaderOf(t, c) == leader {
		t.Error("the leader was not drained")
	}
}
