//go:build acceptance

package acceptance

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// jetcd has a stream for each watch. With a read for each, thousands of them would not get their notification within the
// time that a stop may take.
func TestStoppingGatewaySharesItsReadsAmongWatchStreams(t *testing.T) {
	t.Parallel()
	for name, age := range map[string]time.Duration{"valid token": 0, "expired token": pastTokenLifetime} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				const streams = 200
				c := startWithTokens(t, jwtTokens)
				g, w := grpcGatewayStart(t, c), &watchTest{T: t, admin: leaderOf(t, c).Client()}
				app := logInOnce(t, rawDial(t, g.address, nil), headerToken, cluster.AppUser, cluster.AppPassword)
				var watches []rawWatch
				for i := range streams {
					w.put("other", "")
					watches = append(watches, app.openWatch(fmt.Sprint("quiet", i)))
					watches[i].expectCreated(0)
				}
				time.Sleep(age)
				compacted := w.put("other", "")
				must(t, errorOf(pb.NewKVClient(w.admin.ActiveConnection()).Compact(t.Context(), &pb.CompactionRequest{Revision: compacted})))
				time.Sleep(time.Second)

				readsByMember := pickerCount(t, c, "Range")
				g.Stop(setupTimeout)
				if reads := readsByMember(); reads[0]+reads[1]+reads[2] > streams/2 {
					t.Errorf("the members got %v reads for %d streams", reads, streams)
				}
				for _, watch := range watches {
					if r := watch.next(); r.Header.Revision < compacted {
						t.Fatalf("got %v, want a notification of revision %d", r, compacted)
					}
				}
			})
		})
	}
}
