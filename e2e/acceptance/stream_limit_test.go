//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// streamLimit is that of etcd 3.4.16 with TLS.
const streamLimit = 250

// startWithStreamLimit gives the limit to the built-in etcd. One from -watch-etcd has to have it by itself.
func startWithStreamLimit(t *testing.T, secure bool) *cluster.Cluster {
	cfg := cluster.Config{TLS: secure, Etcd: []string{*watchEtcd}}
	if *watchEtcd == "" {
		cfg.EtcdFlags = []string{fmt.Sprint("--max-concurrent-streams=", streamLimit)}
	}
	return start(t, cfg)
}

func openWatchStreams(ctx context.Context, t *testing.T, conn *grpc.ClientConn, count int) {
	for range count {
		openRawWatchWith(ctx, t, conn, &pb.WatchCreateRequest{Key: []byte("key")}).expectCreated(0)
	}
}

func TestGRPCGatewayWarnsOfTheStreamLimit(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]bool{"TLS": true, "plain": false} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				g := grpcGatewayStart(t, startWithStreamLimit(t, secure), fmt.Sprint("--lend-certificate=", secure))
				conn, ctx := rawDial(t, g.address, nil), harnessContext(t, setupTimeout)
				openWatchStreams(ctx, t, conn, streamLimit-10)
				must(t, rawPut(ctx, conn, "other"))
				if strings.Contains(g.Output(), "stream_limit") {
					t.Error("there is a warning while streams are free")
				}
				for range 3 * streamLimit {
					_, err := pb.NewWatchClient(conn).Watch(ctx)
					must(t, err)
				}
				g.await("/health", fmt.Sprint("all ", streamLimit, " streams"), 1)
				g.await("/metrics", `quorumwise_gateway_unprotected{cause="stream_limit"} 1`, 1)
				expectCount(t, "lines about a full connection", strings.Count(g.Output(), "so further calls hang"), 1)
				g.await("/health", "--max-concurrent-streams", 1)
			})
		})
	}
}

func TestClientWarnsWhenTwoMembersWouldReachTheStreamLimit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a := startIncidentApp(t, startWithStreamLimit(t, true), throughLibrary, slog.LevelInfo)
		cli, ctx := a.cli, t.Context()
		warns := func() bool { return a.warns(client.CauseStreamLimit) }
		time.Sleep(time.Second)
		openWatchStreams(ctx, t, cli.ActiveConnection(), 2*streamLimit-1)
		if time.Sleep(time.Minute); warns() {
			t.Fatal("there is a warning while two members would have a free stream")
		}
		openWatchStreams(ctx, t, cli.ActiveConnection(), 1)
		time.Sleep(3 * time.Second) // Asking for the warnings would wake the policy.
		if !strings.Contains(a.output(), "so calls will hang if one member is lost") || !warns() {
			t.Errorf("the client does not warn:\n%s", a.output())
		}
	})
}

func TestWarningOfTheStreamLimitLastsAsLongAsTheStreams(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := grpcGatewayStart(t, startWithStreamLimit(t, false))
		conn := rawDial(t, g.address, nil)
		openWatchStreams(t.Context(), t, conn, 3*streamLimit)
		time.Sleep(time.Minute)
		g.await("/health", "warning stream_limit: ", 1)
		expectCount(t, "ends of the warning", strings.Count(g.Output(), "warning resolved"), 0)
		conn.Close()
		g.await("/health", "stream_limit", 0)
	})
}

// The shared endpoint has a connection of its own, which is no fourth member.
func TestGatewayBehindOneEndpointWarnsOfTheStreamLimitInTime(t *testing.T) {
	t.Parallel()
	for _, topology := range []cluster.Topology{cluster.DNS, cluster.Balancer} {
		t.Run(string(topology), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const limit = 20
				g := grpcGatewayStart(t, start(t, cluster.Config{Topology: topology, EtcdFlags: []string{fmt.Sprint("--max-concurrent-streams=", limit)}}))
				time.Sleep(5 * time.Second)
				conn := rawDial(t, g.address, nil)
				openWatchStreams(t.Context(), t, conn, 2*limit-1)
				time.Sleep(5 * time.Second)
				expectCount(t, "warnings", strings.Count(g.Output(), "stream_limit"), 0)
				openWatchStreams(t.Context(), t, conn, 1)
				g.await("/health", "will hang if one member is lost", 1)
			})
		})
	}
}
