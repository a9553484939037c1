package admin

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

func listen(t *testing.T) (net.Listener, endpoint.Endpoint) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lis.Close() })
	return lis, endpoints(t, lis.Addr().String())[0]
}

func closedPort(t *testing.T) endpoint.Endpoint {
	return endpoints(t, "127.0.0.1:"+testport.Free(t))[0]
}

// startMember serves a cluster whose only member has the ID 1.
func startMember(t *testing.T) (*grpc.Server, endpoint.Endpoint) {
	lis, e := listen(t)
	fake, server := fakemember.New(e.Address()), grpc.NewServer()
	pb.RegisterClusterServer(server, fake.Members[0])
	pb.RegisterKVServer(server, fake.Members[0])
	pb.RegisterMaintenanceServer(server, fake.Members[0])
	go server.Serve(lis)
	t.Cleanup(func() { server.Stop(); fake.Close() })
	return server, e
}

func newClient(shimPort string, list ...endpoint.Endpoint) *Client {
	return &Client{config: Config{Endpoints: list, ShimPort: shimPort, Dialer: connect.Dialer{Timeout: time.Hour}, Timeout: time.Hour}}
}

func TestMemberWithoutShimIsCheckedAndRememberedInAnOutage(t *testing.T) {
	server, e := startMember(t)
	c := newClient(closedPort(t).Port, e)
	if members, err := c.SurveyCluster(t.Context()); err != nil || len(members) != 1 || !members[0].IsLeader() || !members[0].Serving {
		t.Errorf("got %#v, %v; want a leader with quorum", members, err)
	}
	server.Stop()
	if members, err := c.SurveyCluster(t.Context()); err != nil || len(members) != 1 || members[0].State != Unhealthy {
		t.Errorf("got %#v, %v; want one unhealthy member", members, err)
	}
}

func TestDialTimeoutEndsTheWaitForAFrozenMember(t *testing.T) {
	_, frozen := listen(t)
	c := newClient(frozen.Port, frozen)
	c.config.Dialer.Timeout = 10 * time.Millisecond
	if state, _ := c.check(t.Context(), frozen); state.Reason != membership.NoAnswer {
		t.Errorf("got %q", state.Reason)
	}
}

func TestShimCountsOnlyForItsOwnMember(t *testing.T) {
	lis, shimAddress := listen(t)
	shim, server := healthsvc.NewServer(), grpc.NewServer()
	defer server.Stop()
	healthpb.RegisterHealthServer(server, shim)
	go server.Serve(lis)
	_, up := startMember(t)
	down := closedPort(t)

	learner := healthsvc.State{Report: membership.Report{Member: 1, Learner: true, Reason: "a learner"}, Read: true}
	draining := healthsvc.State{Report: membership.Report{Member: 1, Quorum: true, Draining: true}, Read: true}
	lost := healthsvc.State{Report: membership.Report{Member: 1, Reason: "no leader"}, Read: true}
	full := serving(1, 1)
	full.Alarms = []string{"NOSPACE"}
	for _, tt := range []struct {
		name     string
		endpoint endpoint.Endpoint
		listed   membership.ID // The member that advertises the endpoint.
		reported healthsvc.State
		state    State
		id       membership.ID
		shim     ShimLocation
		reason   string
	}{
		{"own shim", up, 1, serving(1, 1), Healthy, 1, Sidecar, ""},
		{"learner", up, 1, learner, Healthy, 1, Sidecar, "learner"},
		{"shim has not noticed the recovery", up, 1, lost, Healthy, 1, Sidecar, "no leader"},
		{"only the shim sees the alarm", up, 1, full, Unhealthy, 1, Sidecar, "alarm NOSPACE"},
		{"another member's shim", up, 1, serving(2, 2), Healthy, 1, NoShim, "that of member 2"},
		{"unlisted endpoint is down", down, 0, serving(1, 1), Unhealthy, 1, Sidecar, "nothing listens"},
		{"another listed member is down", down, 3, serving(1, 1), Unhealthy, 0, NoShim, "nothing listens"},
		{"shim has not noticed the failure", down, 1, serving(1, 1), Unhealthy, 1, Sidecar, "nothing listens"},
		{"draining", up, 1, draining, Draining, 1, Sidecar, ""},
	} {
		shim.Publish(tt.reported)
		c := newClient(shimAddress.Port)
		c.roster.Members = []membership.Member{{ID: tt.listed, ClientURLs: []string{"http://" + tt.endpoint.Address()}}}
		m := c.inspect(t.Context(), Member{Endpoint: tt.endpoint})
		if m.State != tt.state || m.ID != tt.id || m.Shim.Location != tt.shim || !strings.Contains(fmt.Sprint(m.Reason, m.Shim.Err), tt.reason) {
			t.Errorf("%s: got %#v", tt.name, m)
		}
		if isUp := tt.endpoint == up; m.Quorum != isUp || m.Serving != (isUp && tt.state != Draining) {
			t.Errorf("%s: quorum is %v and serving is %v", tt.name, m.Quorum, m.Serving)
		}
	}
}

func TestShimOnASharedHostNeedsAMemberID(t *testing.T) {
	c := newClient("", endpoints(t, "a:2379,http://a:22379,b:2379")...)
	for i, want := range []bool{false, false, true} {
		if e := c.config.Endpoints[i]; c.ownsShim(e, 0, 1) != want {
			t.Errorf("%s: want %v", e, want)
		}
	}
}

func TestRemoteClientURLIsPreferred(t *testing.T) {
	for urls, want := range map[string]string{
		"http://127.0.0.1:2379 http://10.0.0.1:2379":         "10.0.0.1",
		"http://[::1]:2379,localhost,0.0.0.0,unix:s,m1:2379": "m1",
		"http://127.0.0.1:2379":                              "127.0.0.1",
		"":                                                   "",
	} {
		if got := preferRemote(endpoints(t, urls)); got.Host != want {
			t.Errorf("%q: %q, want %q", urls, got, want)
		}
	}
}

func TestCredentialsAreNotDowngradedToPlainText(t *testing.T) {
	for given, want := range map[string]bool{"https://a": false, "http://a": true} {
		c := newClient("", endpoints(t, given)...)
		c.login = membership.NewLogin("root", "secret")
		if got := c.loginFor(endpoints(t, "http://b")[0]) != nil; got != want {
			t.Errorf("given %s, http://b gets the credentials: %v", given, got)
		}
	}
}
