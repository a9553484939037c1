//go:build acceptance

package acceptance

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// At this RTT every renewal is hedged. A rejection, clientv3's pause and its login also leave a lease of 5 s no time for
// another round trip.
func TestDistantClientsKeepTheirLeasesWhenTheirTokensAreRejected(t *testing.T) {
	t.Parallel()
	const clients, rtt, ttl = 10, 600 * time.Millisecond, 5 * time.Second
	for name, tt := range map[string]struct {
		tokens     tokenKind
		invalidate func(*testing.T, *cluster.Cluster)
	}{
		"a JWT expires": {jwtTokens, func(*testing.T, *cluster.Cluster) { time.Sleep(tokenLifetime) }},
		"a new password revokes a simple token": {simpleTokens, func(t *testing.T, c *cluster.Cluster) {
			must(t, errorOf(leaderOf(t, c).Client().UserChangePassword(t.Context(), cluster.AppUser, cluster.AppPassword)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				c := startWithTokens(t, tt.tokens)
				open, cfg := via.opener(t, c), c.ClientConfig()
				cfg.Logger = zap.NewNop()
				var ours, direct []*leaseHolder
				for range clients { // The pairs cover all phases of a renewal.
					ours = append(ours, holdLeases(t, open(), 1, ttl))
					direct = append(direct, holdLeases(t, newOfficialClient(t, cfg), 1, ttl))
					time.Sleep(310 * time.Millisecond)
				}
				setAllClientFaults(t, c, cluster.Fault{Delay: rtt / 2})
				time.Sleep(ttl)

				tt.invalidate(t, c)
				time.Sleep(2 * ttl)
				t.Logf("%d leases are lost, and %d on direct connections", lostBy(ours), lostBy(direct))
				expectNoLoss(t, leaderOf(t, c), append(ours, direct...)...)
			})
		})
	}
}

func lostBy(holders []*leaseHolder) (lost int64) {
	for _, h := range holders {
		lost += h.lost.Load()
	}
	return lost
}
