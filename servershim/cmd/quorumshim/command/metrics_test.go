package command

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

func TestShimMetricsAndHealthServices(t *testing.T) {
	port, metrics := startStubShim(t, startStubMembers(t, 1)[0])
	awaitPage(t, metrics, "quorumshim_quorum 1", "quorumshim_serving 1", "quorumshim_listeners 0",
		`quorumshim_check_seconds_bucket{le=`, `quorumshim_checks_failed_total \d`, `go_goroutines \d`)
	awaitPage(t, metrics, "quorumshim_learner 0", "quorumshim_corrupt 0", `quorumshim_unprotected{cause="late_writes_off"} 1`,
		`quorumshim_window_seconds \d`, `quorumshim_late_wakes_total \d`, "quorumshim_disk_latency_seconds 0",
		"quorumshim_leader_transfers_total 0", "quorumshim_leader_transfers_failed_total 0",
		"quorumshim_connections 0", "quorumshim_connection_limit [1-9]", "quorumshim_refused_connections_total 0")

	conn, err := grpc.NewClient("127.0.0.1:"+port, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, service := range []string{"", "etcd.serving", "etcd.quorum", "etcd.leader", "etcd.read", "etcd.write", "etcd.voter", "etcd.live", "etcd.drain"} {
		resp, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{Service: service})
		if err != nil || resp.GetStatus() == healthpb.HealthCheckResponse_SERVICE_UNKNOWN {
			t.Errorf("service %q: %v, %v", service, resp, err)
		}
	}
}

func TestGRPCGatewayRoutesAndMetrics(t *testing.T) {
	members := startStubMembers(t, 2)
	first, address, metrics := members[0].address, "127.0.0.1:"+testport.Free(t), "127.0.0.1:"+testport.Free(t)
	start(t, "gateway", "--grpc", "--endpoints", first+","+members[1].address, "--listen-addr", address, "--metrics-listen", metrics)
	awaitPage(t, "http://"+metrics+"/health", first+" healthy")
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("key")}); err != nil {
		t.Fatal(err)
	}
	awaitPage(t, "http://"+metrics+"/metrics",
		"quorumwise_gateway_grpc_connections 1",
		`quorumwise_gateway_members{endpoint="`+first+`",state="healthy"} 1`,
		"quorumwise_gateway_connection_limit [1-9]")

	// All gateways in this process share the metrics of calls and failovers.
	if err := conn.Invoke(t.Context(), "/other.Service/Method", &pb.RangeRequest{}, &pb.RangeResponse{}); err == nil {
		t.Fatal("a method outside etcd's API succeeded")
	}
	const labels = `grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"`
	awaitPage(t, "http://"+metrics+"/metrics",
		`grpc_server_started_total{`+labels+`} [1-9]`,
		`grpc_server_started_total{grpc_method="unknown",grpc_service="unknown",grpc_type="bidi_stream"} [1-9]`,
		`grpc_server_handled_total{grpc_code="OK",`+labels+`} [1-9]`,
		`grpc_server_handled_total{grpc_code="DataLoss",`+labels+`} 0`,
		`grpc_server_handling_seconds_bucket{`+labels+`,le=`,
		`grpc_server_msg_received_total{`+labels+`} [1-9]`,
		`grpc_server_msg_sent_total{`+labels+`} [1-9]`,
		`quorumwise_client_disconnects_total{endpoint="`+first+`",state="unhealthy"} \d`,
		`quorumwise_client_repeated_reads_total \d`)
}

func TestBuildInfoAndProfiles(t *testing.T) {
	for args, metric := range map[string]string{
		"serve --listen 127.0.0.1:0 --drain-time 0 --drop-late-writes=false --etcd-endpoint": "quorumshim_build_info",
		"gateway --grpc=false --listen-addr 127.0.0.1:0 --endpoints":                         "quorumwise_gateway_build_info",
	} {
		t.Run(metric, func(t *testing.T) {
			url := startDaemon(t, args, "--enable-pprof")
			awaitPage(t, url+"/metrics", metric+`{goversion=".+",version=".+"} 1`)
			for path := range strings.FieldsSeq("heap?gc=1 allocs goroutine?debug=2 threadcreate block mutex") {
				expectStatus(t, url+"/debug/pprof/"+path, http.StatusOK)
			}
			// A recording would take real time. The refusal shows that its route and its parameter exist.
			for path := range strings.FieldsSeq("profile trace") {
				expectStatus(t, url+"/debug/pprof/"+path+"?seconds=soon", http.StatusBadRequest)
			}
		})
	}
}

// describeClientMetrics returns a line for each metric of the Go client, even if it has no series yet.
func describeClientMetrics() string {
	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		for _, collector := range picker.Metrics() {
			collector.Describe(descriptions)
		}
	}()
	var all strings.Builder
	for description := range descriptions {
		fmt.Fprintln(&all, description)
	}
	return all.String()
}
