//go:build acceptance

package acceptance

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// A client's keepalive reaches the member in the library, but ends at the gateway.
func TestOnlyTheGatewayEndsADownloadFromAFrozenMember(t *testing.T) {
	t.Parallel()
	for entry, want := range map[incidentEntry]codes.Code{throughGateway: codes.Unavailable, throughLibrary: codes.DeadlineExceeded} {
		t.Run(string(entry), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{})
				for i := range 2 {
					storeValue(t, c, fmt.Sprint("large", i), 1_000_000)
				}
				a := startIncidentApp(t, c, entry, slog.LevelInfo)
				limitResponses(t, c, 8_000_000, c.Members()...)
				time.Sleep(time.Second)
				maintenance, ctx := pb.NewMaintenanceClient(a.cli.ActiveConnection()), harnessContext(t, 40*time.Second)
				serving, err := maintenance.Status(ctx, &pb.StatusRequest{}) // It goes to the same member as a snapshot.
				must(t, err)
				snapshot, err := maintenance.Snapshot(ctx, &pb.SnapshotRequest{})
				must(t, err)
				must(t, errorOf(snapshot.Recv()))
				injectFault(t, fault.Frozen, c, discoveryMember(c.Members(), serving.Header.MemberId))
				for err == nil {
					_, err = snapshot.Recv()
				}
				if status.Code(err) != want {
					t.Fatalf("the snapshot ends with %v, want the code %v", err, want)
				}
				if entry == throughGateway {
					time.Sleep(time.Second)
					expectAttr(t, onlyLine(t, a.log(), "a snapshot or streamed list was ended"), "reason", "member_left")
				}
			})
		})
	}
}
