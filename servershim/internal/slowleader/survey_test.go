package slowleader

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// fakeShims serves a state for each host. Connections to other hosts hang.
type fakeShims struct {
	t      *testing.T
	states map[string]healthsvc.State
}

func (fakeShims) ShimsOf(e endpoint.Endpoint) []endpoint.Endpoint { return []endpoint.Endpoint{e} }

func (f fakeShims) DialShim(e endpoint.Endpoint) (*grpc.ClientConn, error) {
	lis := fakemember.Listen()
	if state, ok := f.states[e.Host]; ok {
		server, health := grpc.NewServer(), healthsvc.NewServer()
		health.Publish(state)
		healthpb.RegisterHealthServer(server, health)
		go server.Serve(lis)
		f.t.Cleanup(server.Stop)
	}
	return grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
}

func TestSurveyCountsOnlyOtherVotersOfTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		foreign := voter(2, ms)
		foreign.Cluster++
		shims := fakeShims{t, map[string]healthsvc.State{"self": voter(1, ms), "peer": voter(2, ms), "learner": voter(3, ms), "foreign": foreign}}
		roster := membership.Roster{Cluster: 9, Responder: 1, Members: []membership.Member{
			{ID: 1}, {ID: 2, ClientURLs: []string{"http://silent", "http://peer"}}, {ID: 3, Learner: true},
		}}
		if peers, err := Survey(t.Context(), shims, roster, nil); err != nil || len(peers) != 1 || peers[0].Member != 2 {
			t.Errorf("by client URLs: %+v, %v", peers, err)
		}
		for _, host := range []string{"self", "learner", "foreign", "silent"} {
			if peers, err := Survey(t.Context(), shims, roster, []endpoint.Endpoint{{Host: host}}); err == nil {
				t.Errorf("%s counts: %+v", host, peers)
			}
		}
	})
}
