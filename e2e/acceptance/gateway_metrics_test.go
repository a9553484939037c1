//go:build acceptance

package acceptance

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// This runs on real processes, because a simulated gateway shares its registry with etcd.
func TestGRPCGatewayExportsCallsAndFailovers(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{EtcdFlags: []string{"--metrics=extensive"}})
	g := grpcGatewayStart(t, c)
	conn, ctx, follower := rawDial(t, g.address, nil), harnessContext(t, setupTimeout), followersOf(t, c)[0]
	must(t, rawPut(ctx, conn, "key"))
	expectError(t, "a put without a key", rawPut(ctx, conn, ""), rpctypes.ErrGRPCEmptyKey)
	openWatchStreams(ctx, t, conn, 3)
	snapshot, err := newOfficialClient(t, g.plainConfig()).SnapshotWithVersion(ctx)
	must(t, err)
	_, err = io.Copy(io.Discard, snapshot.Snapshot)
	must(t, err)

	const put = `grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}`
	ofEtcd, err := getPage(follower.Endpoint() + "/metrics")
	must(t, err)
	for series, want := range map[string]int{
		`grpc_server_handled_total{grpc_code="OK",` + put:              1,
		`grpc_server_handled_total{grpc_code="InvalidArgument",` + put: 1,
		`grpc_server_handled_total{grpc_code="Unavailable",` + put:     0,
		`grpc_server_handling_seconds_count{` + put:                    2,

		`grpc_server_started_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"}`:            3,
		`grpc_server_started_total{grpc_method="Snapshot",grpc_service="etcdserverpb.Maintenance",grpc_type="server_stream"}`: 1,
	} {
		g.await("/metrics", fmt.Sprintln(series, want), 1)
		if !strings.Contains(ofEtcd, series) {
			t.Errorf("etcd has no series %s", series)
		}
	}

	for _, method := range []string{"/invented.Service/Put", "/etcdserverpb.KV/invented", "/etcdserverpb.KV/Put/invented"} {
		if conn.Invoke(ctx, method, &pb.PutRequest{}, &pb.PutResponse{}) == nil {
			t.Errorf("%s has succeeded", method)
		}
	}
	g.await("/metrics", `{grpc_code="Unimplemented",grpc_method="unknown",grpc_service="unknown",grpc_type="bidi_stream"} 3`, 1)
	g.await("/metrics", "invented", 0)

	labels := fmt.Sprintf(`{endpoint=%q,state="unhealthy"} `, strings.TrimPrefix(follower.Endpoint(), "http://"))
	g.await("/metrics", "quorumwise_client_disconnects_total"+labels, 1)
	must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
	g.await("/metrics", "quorumwise_gateway_members"+labels+"1", 1)
	page, err := getPage("http://" + g.metrics + "/metrics")
	must(t, err)
	if !regexp.MustCompile(regexp.QuoteMeta("quorumwise_client_disconnects_total"+labels) + "[1-9]").MatchString(page) {
		t.Errorf("the failover is not counted:\n%s", page)
	}
	g.await("/metrics", "\nquorumwise_client_repeated_reads_total ", 1)
	g.await("/metrics", "quorumwise_client_member_state", 0)
}
