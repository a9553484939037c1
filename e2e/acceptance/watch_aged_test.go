//go:build acceptance

package acceptance

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// agedJSONWatch returns a watch that has outlived its token, and its member, which is a follower.
func agedJSONWatch(t *testing.T, c *cluster.Cluster, g *gatewayRun) (jsonWatch, *cluster.Member) {
	app := newJSONClient(t, g.address, nil, false)
	app.logIn()
	time.Sleep(time.Second) // A member refuses a new token until it has applied the login.
	watch := app.watch()
	follower := asFollower(t, c, watch.member)
	time.Sleep(pastTokenLifetime + randomDuration(time.Second))
	return watch, follower
}

// expectReopened takes the error that has ended a watch, and the time since the loss of its member.
func expectReopened(t *testing.T, err error, silence, limit time.Duration) {
	t.Helper()
	if t.Logf("the watch was silent for %v", silence); !strings.Contains(fmt.Sprint(err), "must be reopened") || silence >= limit {
		t.Errorf("got %v, want the client to be told within %v that it has to watch again", err, limit)
	}
}

func simulateEachSilentLoss(t *testing.T, test func(*testing.T, *cluster.Cluster, fault.Kind)) {
	t.Parallel()
	for _, loss := range []fault.Kind{fault.Frozen, fault.Cut} {
		t.Run(string(loss), func(t *testing.T) {
			simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) { test(t, c, loss) })
		})
	}
}

func TestAgedJSONWatchEndsSoonAfterTheLossOfItsMember(t *testing.T) {
	simulateEachSilentLoss(t, func(t *testing.T, c *cluster.Cluster, loss fault.Kind) {
		watch, follower := agedJSONWatch(t, c, grpcGatewayStart(t, c))
		heal := injectFault(t, loss, c, follower)
		defer heal()
		lost := time.Now()
		err := watch.awaitVersion(1)
		expectReopened(t, err, time.Since(lost), 3*time.Second)
	})
}

func TestAgedJSONWatchOutlastsAStallOfASecond(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		watch, follower := agedJSONWatch(t, c, grpcGatewayStart(t, c))
		thaw := injectFault(t, fault.Frozen, c, follower)
		time.Sleep(time.Second)
		thaw()
		time.Sleep(4 * time.Second)
		_, err := leaderOf(t, c).Client().Put(t.Context(), "key", "")
		must(t, err)
		must(t, watch.awaitVersion(1))
	})
}

// Such a client may never watch again, so its stream outlasts a long stall, as it would on a connection of its own.
func TestAgedWatchOfAClientThatLogsInOnceEndsAfterTheLossOfItsMember(t *testing.T) {
	simulateEachSilentLoss(t, func(t *testing.T, c *cluster.Cluster, loss fault.Kind) {
		watch := logInAtEach(t, headerToken, []string{grpcGatewayStart(t, c).address})[0].openWatch("quiet")
		follower := asFollower(t, c, watch.expectCreated(0))
		time.Sleep(pastTokenLifetime)
		heal := injectFault(t, loss, c, follower)
		defer heal()
		lost := time.Now()
		var err error
		for err == nil {
			_, err = watch.Recv()
		}
		if expectReopened(t, err, time.Since(lost), 33*time.Second); time.Since(lost) < 30*time.Second {
			t.Error("a stall of under 30 s would have ended the watch")
		}
	})
}
