//go:build acceptance

package admin

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// These tests need real time. The client dials sockets, and either its dial timeout must fire or quorumCheckTimeout must not.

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
	if state, _, _ := c.check(t.Context(), frozen); state.Reason != membership.NoAnswer+"; "+membership.IgnoresPings {
		t.Errorf("got %q", state.Reason)
	}
}

func TestVerdictAgreesWithAMemberThatAnswersOnlyPings(t *testing.T) {
	lis, e := listen(t)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		<-stream.Context().Done()
		return stream.Context().Err()
	}))
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(lis)
	defer server.Stop()
	c := newClient(closedPort(t).Port, e)
	c.config.Timeout = time.Second
	members, err := c.SurveyEndpoints(t.Context())
	if err != nil || !strings.Contains(members[0].Reason, membership.AnswersPings) {
		t.Fatalf("got %#v, %v; want a member that answers pings", members, err)
	}
	if verdict := fmt.Sprint(Verdict(members)); !strings.Contains(verdict, "answer pings") || strings.Contains(verdict, "--cert") {
		t.Errorf("the verdict contradicts the member's row: %s", verdict)
	}
}

func TestShimCountsOnlyForItsOwnMember(t *testing.T) {
	lis, shimAddress := listen(t)
	shim := healthsvc.NewServer()
	var reported atomic.Pointer[healthsvc.State]
	server := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		shim.Publish(*reported.Load()) // A state that is published before the connection is made could expire.
		return next(ctx, req)
	}))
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
		reported.Store(&tt.reported)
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
