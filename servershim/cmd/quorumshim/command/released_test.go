package command

// These tests list what scripts, dashboards and health checkers written for the releases eba8bf5,
// 00099d6, a1c0de1, 30de249, 0fda215, 31e6106, 59650d0, 1394029, 91dcebe, 067d3fc, 5796fea and 1f32b3f rely on.
// Entries may be added, but never changed or removed.
// `.ci/run api` checks the Go API. The tests that need real time are in released_acceptance_test.go.

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// releasedFlag is a flag with its default and another value that it accepts. Its environment
// variable is QUORUMSHIM_ followed by the name in upper case, with underscores.
type releasedFlag struct{ commands, name, byDefault, example string }

var releasedFlags = []releasedFlag{
	{"serve status drain gateway", "cacert", "", "ca.pem"},
	{"serve status drain gateway", "cert", "", "client.pem"},
	{"serve status drain gateway", "key", "", "client.key"},
	{"serve status drain", "user", "", "name:secret"},
	{"serve drain", "drain-time", "5s", "1s"},
	{"serve gateway", "log-format", "text", "json"},
	{"serve gateway", "log-level", "info", "debug"},
	{"serve gateway", "metrics-listen", "", "127.0.0.1:9378"},
	{"serve gateway", "trusted-ca-file", "", "ca.pem"},
	{"serve", "cert-file", "", "server.pem"},
	{"serve", "drop-late-writes", "true", "false"},
	{"serve", "election-timeout", "1000", "5000"},
	{"serve", "etcd-endpoint", "127.0.0.1:2379", "http://127.0.0.2:2379"},
	{"serve", "key-file", "", "server.key"},
	{"serve", "listen", "localhost:2378", ":2378"},
	{"serve", "password", "", "secret"},
	{"status drain gateway", "endpoints", "127.0.0.1:2379", "a:2379,b:2379"},
	{"status drain", "command-timeout", "2s", "3s"},
	{"status drain", "shim-port", "2378", "12378"},
	{"status gateway", "cluster", "false", "true"},
	{"status", "watch", "false", "true"},
	{"status", "without", "", "m1"},
	{"status", "write-out", "table", "json"},
	{"gateway", "discovery-srv", "", "example.com"},
	{"gateway", "discovery-srv-name", "", "blue"},
	{"gateway", "insecure-discovery", "false", "true"},
	{"gateway", "listen-addr", "127.0.0.1:23790", ":2379"},
	{"gateway", "prefer", "any", "leader"},
	{"gateway", "retry-delay", "1m", "5s"},

	// These came with 00099d6.
	{"serve status drain gateway", "password-file", "", "password.txt"},
	{"serve gateway", "dial-timeout", "1s", "3s"},
	{"serve gateway", "max-connections", "0", "100"},
	{"serve", "allow-drain", "local,verified", "cn=ops"},
	{"serve", "client-cert-auth", "false", "true"},
	{"serve", "etcd-config", "", "etcd.yaml"},
	{"serve", "etcd-metrics-url", "", "http://127.0.0.1:2381"},
	{"serve", "move-slow-leader", "false", "true"},
	{"serve", "peer-shims", "", "b:2378,c:2378"},
	{"serve", "proof-interval", "0s", "100ms"},
	{"serve", "window", "0s", "500ms"},
	{"status drain gateway", "password", "", "secret"},
	{"status drain", "dial-timeout", "2s", "3s"},
	{"gateway", "no-discovery", "false", "true"},
	{"gateway", "stall-tolerance", "400ms", "2s"},
	{"gateway", "user", "", "name:secret"},

	// These came with a1c0de1.
	{"gateway", "advertise-client-url", "", "http://gateway:23790"},
	{"gateway", "cert-file", "", "server.pem"},
	{"gateway", "grpc", "false", "true"},
	{"gateway", "key-file", "", "server.key"},
	{"gateway", "lend-certificate", "false", "true"},
	{"gateway", "max-request-bytes", "0", "1024"},

	// This value came with 30de249.
	{"serve", "listen", "localhost:2378", "127.0.0.1:2378,127.0.0.2:2378"},

	// The flag --handover and the value auto came with 1394029.
	{"serve", "handover", "never", "always"},
	{"serve", "handover", "never", "announced"},
	{"gateway", "advertise-client-url", "", "auto"},

	// These flags and the list of URLs came with 91dcebe.
	{"serve gateway", "enable-pprof", "false", "true"},
	{"gateway", "wait-for-dns", "false", "true"},
	{"gateway", "advertise-client-url", "", "http://a:23790,http://b:23790"},

	// This flag came with 067d3fc.
	{"gateway", "check-interval", "0s", "2s"},
}

// parsedFlag returns the value that a command would run with.
func parsedFlag(t *testing.T, command, flag string, args ...string) string {
	t.Helper()
	root := newCommand()
	cmd, _, err := root.Find([]string{command})
	if err != nil {
		t.Fatal(err)
	}
	cmd.Args, cmd.RunE = nil, func(*cobra.Command, []string) error { return nil }
	root.SetArgs(append([]string{command}, args...))
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	return cmd.Flag(flag).Value.String()
}

func TestReleasedFlagsAndVariables(t *testing.T) {
	for _, f := range releasedFlags {
		for command := range strings.FieldsSeq(f.commands) {
			t.Run(command+"/"+f.name, func(t *testing.T) {
				byDefault := parsedFlag(t, command, f.name, "--"+f.name+"="+f.byDefault)
				if got := parsedFlag(t, command, f.name); got != byDefault {
					t.Errorf("the default is %q, want %q", got, byDefault)
				}
				example := parsedFlag(t, command, f.name, "--"+f.name+"="+f.example)
				variable := "QUORUMSHIM_" + strings.ToUpper(strings.ReplaceAll(f.name, "-", "_"))
				t.Setenv(variable, f.example)
				if got := parsedFlag(t, command, f.name); got != example || got == byDefault {
					t.Errorf("%s=%s gives %q, and the flag gives %q", variable, f.example, got, example)
				}
			})
		}
	}
}

// The command came with 30de249.
func TestReleasedVersionCommand(t *testing.T) {
	var out bytes.Buffer
	cmd := newCommand()
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"version"})
	if err := cmd.Execute(); err != nil || !strings.HasPrefix(out.String(), "quorumshim version ") {
		t.Errorf("got %q, %v", &out, err)
	}
}

func TestReleasedEtcdctlVariables(t *testing.T) {
	for _, v := range []struct{ variable, flag, example string }{
		{"ETCDCTL_ENDPOINTS", "endpoints", "a:2379,b:2379"},
		{"ETCDCTL_CACERT", "cacert", "ca.pem"},
		{"ETCDCTL_CERT", "cert", "client.pem"},
		{"ETCDCTL_KEY", "key", "client.key"},
		{"ETCDCTL_USER", "user", "name:secret"},
		{"ETCDCTL_PASSWORD", "password", "secret"},
		{"ETCDCTL_DIAL_TIMEOUT", "dial-timeout", "3s"},
		{"ETCDCTL_COMMAND_TIMEOUT", "command-timeout", "3s"},
	} {
		for _, command := range []string{"status", "drain"} {
			t.Run(command+"/"+v.variable, func(t *testing.T) {
				want := parsedFlag(t, command, v.flag, "--"+v.flag+"="+v.example)
				t.Setenv(v.variable, v.example)
				if got := parsedFlag(t, command, v.flag); got != want {
					t.Errorf("the variable gives %q, and the flag gives %q", got, want)
				}
			})
		}
	}
}

// Alerts select on these values of the label "cause". Of these, member_certificate and stream_limit came with
// 0fda215, and member_list with 31e6106.
func TestReleasedWarningCauses(t *testing.T) {
	causes := findInSource(t, `\bCause = "(\w+)"`)
	for cause := range strings.FieldsSeq(`no_shim slow_disk no_tls no_login certificate_user late_writes late_writes_off
		no_metrics leader_transfer checks_fail single_endpoint single_member same_member members_unreachable mixed_clusters
		grpc_proxy discovery_failed leader_unknown leader_not_listed unknown_user policy_replaced cannot_connect tls_relayed
		clientv3_changed member_certificate stream_limit member_list`) {
		if !slices.Contains(causes, cause) {
			t.Errorf("the cause %s is gone", cause)
		}
	}
}

// Clients in other languages spell these out. The last three are request headers, and came with a1c0de1 and 30de249.
func TestReleasedHealthHeaders(t *testing.T) {
	headers := findInSource(t, `\bheader\w+ += "([a-z-]+)"`)
	for header := range strings.FieldsSeq(`etcd-cluster-id etcd-member-id etcd-leader-id etcd-raft-term etcd-alarm etcd-health-reason
		etcd-proof-age-ms etcd-proof-rtt-us etcd-health-age-ms etcd-draining etcd-learner etcd-corrupt etcd-disk-latency-us
		etcd-leader-moved-age-ms etcd-shim-warning etcd-hold-drain etcd-sparse-heartbeats etcd-fleet-heartbeats`) {
		if !slices.Contains(headers, header) {
			t.Errorf("the header %s is gone", header)
		}
	}
}

// stubMember is a member of a cluster that member 1 leads. It listens on loopback.
type stubMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	address     string
	header      *pb.ResponseHeader
	roster      []*pb.Member
	partitioned atomic.Bool

	forcedNewCluster atomic.Bool // It leads a cluster of its own, with the same IDs.
}

func startStubMembers(t *testing.T, count int) (members []*stubMember) {
	roster := make([]*pb.Member, count)
	for i := range roster {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		id := uint64(i + 1)
		m := &stubMember{address: lis.Addr().String(), roster: roster, header: &pb.ResponseHeader{ClusterId: 0xc1, MemberId: id, RaftTerm: 2}}
		roster[i] = &pb.Member{ID: id, Name: fmt.Sprint("m", id), ClientURLs: []string{"http://" + m.address}}
		members = append(members, m)
		server := grpc.NewServer()
		pb.RegisterKVServer(server, m)
		pb.RegisterClusterServer(server, m)
		pb.RegisterMaintenanceServer(server, m)
		t.Cleanup(server.Stop)
		defer func() { go server.Serve(lis) }() // The roster has to be complete first.
	}
	return members
}

func (m *stubMember) Range(ctx context.Context, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	if m.partitioned.Load() && !req.GetSerializable() {
		<-ctx.Done()
	}
	return &pb.RangeResponse{Header: m.header}, ctx.Err()
}

func (m *stubMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	if m.forcedNewCluster.Load() {
		return &pb.StatusResponse{Header: m.header, Version: "3.7.4", Leader: m.header.MemberId, RaftTerm: 3}, nil
	}
	return &pb.StatusResponse{Header: m.header, Version: "3.7.4", Leader: 1, RaftTerm: 2}, nil
}

func (m *stubMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	if m.forcedNewCluster.Load() {
		return &pb.MemberListResponse{Header: m.header, Members: []*pb.Member{m.roster[m.header.MemberId-1]}}, nil
	}
	return &pb.MemberListResponse{Header: m.header, Members: m.roster}, nil
}

// startStubShim runs a shim until it reports a healthy member, and returns its port and its metrics URL.
func startStubShim(t *testing.T, m *stubMember) (port, metrics string) {
	port, address := testport.Free(t), "127.0.0.1:"+testport.Free(t)
	start(t, "serve", "--etcd-endpoint", m.address, "--listen", "127.0.0.1:"+port, "--metrics-listen", address, "--drain-time=0", "--drop-late-writes=false")
	metrics = "http://" + address + "/metrics"
	awaitPage(t, metrics, "quorumshim_serving 1", "quorumshim_check_seconds_count [1-9]")
	return port, metrics
}

func TestReleasedShimMetricsAndHealthServices(t *testing.T) {
	port, metrics := startStubShim(t, startStubMembers(t, 1)[0])
	awaitPage(t, metrics, "quorumshim_quorum 1", "quorumshim_serving 1", "quorumshim_listeners 0",
		`quorumshim_check_seconds_bucket{le=`, `quorumshim_checks_failed_total \d`, `go_goroutines \d`)
	awaitPage(t, metrics, "quorumshim_learner 0", "quorumshim_corrupt 0", `quorumshim_unprotected{cause="late_writes_off"} 1`,
		`quorumshim_window_seconds \d`, `quorumshim_late_wakes_total \d`, "quorumshim_disk_latency_seconds 0",
		"quorumshim_leader_transfers_total 0", "quorumshim_leader_transfers_failed_total 0",
		"quorumshim_connections 0", "quorumshim_connection_limit [1-9]", "quorumshim_refused_connections_total 0",
		"quorumshim_quorum_held 1", "quorumshim_watchers 0", `quorumshim_proof_seconds_bucket{le=`,
		`quorumshim_proofs_total{outcome="completed"}`, `quorumshim_proofs_total{outcome="late"}`,
		`quorumshim_proofs_total{outcome="timeout"}`, `quorumshim_proofs_total{outcome="failed"}`)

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

// The gRPC mode came with a1c0de1.
func TestReleasedGRPCGatewayRoutesAndMetrics(t *testing.T) {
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

	// The metrics of calls and failovers came with 0fda215. All gateways in this process share them.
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

// These metrics and routes came with 91dcebe.
func TestReleasedBuildInfoAndProfiles(t *testing.T) {
	for args, metric := range map[string]string{
		"serve --listen 127.0.0.1:0 --drain-time 0 --drop-late-writes=false --etcd-endpoint": "quorumshim_build_info",
		"gateway --listen-addr 127.0.0.1:0 --endpoints":                                      "quorumwise_gateway_build_info",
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

func TestReleasedClientMetrics(t *testing.T) {
	all := describeClientMetrics()
	for name, labels := range map[string]string{
		"quorumwise_client_disconnects_total":    "endpoint,state",
		"quorumwise_client_repeated_reads_total": "",
		"quorumwise_client_member_state":         "endpoint,member,state",
		"quorumwise_client_unprotected":          "cause",

		// These came with 067d3fc.
		"quorumwise_client_streams_moved_total":     "kind,reason",
		"quorumwise_client_ended_total":             "kind,reason",
		"quorumwise_client_no_quorum_seconds_total": "",

		// This came with 5796fea.
		"quorumwise_client_failed_total": "kind,reason",
	} {
		if !regexp.MustCompile(`"` + name + `".*variableLabels: {` + labels + `}`).MatchString(all) {
			t.Errorf("no metric %s{%s} among:\n%s", name, labels, all)
		}
	}
}

func TestReleasedStatusJSONOfASlowDisk(t *testing.T) {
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
