package client

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/prober"
)

func TestReadyTrustsOnlyAMemberThatPassesItsChecks(t *testing.T) {
	for name, tt := range map[string]struct {
		snapshot *prober.Snapshot
		want     bool
	}{
		"no policy":                 {nil, false},
		"a healthy member":          {&prober.Snapshot{Members: []Member{{State: Unhealthy}, {State: Healthy}}}, true},
		"a member that drains":      {&prober.Snapshot{Members: []Member{{State: Excluded, Draining: true}}}, true},
		"no member that passes":     {&prober.Snapshot{Members: []Member{{State: Excluded}, {State: Suspect}, {State: Unknown}}}, false},
		"the start of a new outage": {&prober.Snapshot{Members: []Member{{State: Healthy}}, Lost: time.Unix(1, 0)}, false},
	} {
		if got := showsQuorum(tt.snapshot); got != tt.want {
			t.Errorf("%s shows a quorum: %t, want %t", name, got, tt.want)
		}
	}
}

// refusingKV answers each read with the error, or not at all if that is nil.
type refusingKV struct {
	pb.KVClient
	err error
}

func (kv refusingKV) Range(ctx context.Context, _ *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	if kv.err != nil {
		return nil, kv.err
	}
	<-ctx.Done()
	return nil, status.FromContextError(ctx.Err()).Err()
}

func TestReadyTakesRefusedCredentialsForAQuorum(t *testing.T) {
	for refusal, hasQuorum := range map[error]bool{
		rpctypes.ErrGRPCPermissionDenied: true,
		rpctypes.ErrGRPCUserEmpty:        true,
		rpctypes.ErrGRPCInvalidAuthToken: true,
		rpctypes.ErrGRPCAuthOldRevision:  true,
		rpctypes.ErrGRPCAuthFailed:       true,
		rpctypes.ErrGRPCNoLeader:         false,
	} {
		if err := readThroughQuorum(t.Context(), refusingKV{err: refusal}); (err == nil) != hasQuorum {
			t.Errorf("after %v: got %v, want a quorum: %t", refusal, err, hasQuorum)
		}
	}
}

func TestReadyNamesItsOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := readThroughQuorum(t.Context(), refusingKV{}); err == nil || !strings.Contains(err.Error(), "within 2s") {
			t.Errorf("got %v, want to read how long it has waited", err)
		}
	})
}

func TestReadyGivesAReasonForEachOfSeveralMembers(t *testing.T) {
	members := []Member{{Endpoint: "a", Reason: "it is down"}, {Endpoint: "b"}}
	for _, tt := range []struct {
		snapshot *prober.Snapshot
		want     string
	}{
		{nil, ""},
		{&prober.Snapshot{Members: members[:1]}, ""},
		{&prober.Snapshot{Members: members}, " (a: it is down; b: it has not passed its latest quorum check)"},
	} {
		if got := reasons(tt.snapshot); got != tt.want {
			t.Errorf("got %q for %+v, want %q", got, tt.snapshot, tt.want)
		}
	}
}
