//go:build acceptance

package acceptance

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// hangDisk lets the member's disk hang, with a write that waits for it.
func hangDisk(t *testing.T, c *cluster.Cluster, m *cluster.Member) (heal func()) {
	heal = injectFault(t, fault.DiskHangs, c, m)
	go m.Client().Put(t.Context(), "key", "")
	return heal
}

// A leader whose disk stalls refuses renewals as "not a primary lessor". A raw client reopens no stream.
func TestKeepaliveStreamsOutlastStallsOfTheLeadersDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const stalls, streams = 30, 45
		c := start(t, cluster.Config{Disks: true})
		conn := rawDial(t, grpcGatewayStart(t, c).address, nil)
		lease := grantLease(t, conn)
		ends := make(failures, stalls*streams)
		for stall := range stalls {
			ctx, cancel := context.WithCancel(t.Context())
			var renewing sync.WaitGroup
			for i := range streams {
				stream := &rawLease{client: onceClient{t, conn, ctx}, id: lease}
				renewing.Go(func() {
					var err error
					for err == nil && clock.Sleep(ctx, 500*time.Millisecond) {
						err = stream.renew()
					}
					if ctx.Err() == nil {
						ends[stall*streams+i] = err
					}
				})
				time.Sleep(500 * time.Millisecond / streams)
			}
			time.Sleep(2 * time.Second)
			heal := hangDisk(t, c, leaderOf(t, c))
			time.Sleep(time.Second + time.Second*time.Duration(stall)/stalls)
			heal()
			time.Sleep(8 * time.Second)
			cancel()
			renewing.Wait()
		}
		ends.expectNone(t, "streams")
	})
}

func TestRenewalFailsIfTheDiskOfTheOnlyMemberHangs(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const requestTimeout = 7 * time.Second
		c := start(t, cluster.Config{Members: 1, Disks: true})
		cli := newClient(t, c.ClientConfig())
		if via == viaGateway {
			cli = newOfficialClient(t, gatewayStart(t, c, c.Endpoints(), "--grpc").plainConfig())
		}
		lease, err := cli.Grant(t.Context(), 600)
		must(t, err)
		defer hangDisk(t, c, leaderOf(t, c))()
		time.Sleep(4 * time.Second)
		_, err = cli.KeepAliveOnce(harnessContext(t, requestTimeout+time.Second), lease.ID)
		if err == nil || !strings.Contains(err.Error(), "not a primary lessor") {
			t.Errorf("got %v, want the member's refusal", err)
		}
	})
}
