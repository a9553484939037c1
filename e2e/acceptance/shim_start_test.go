//go:build acceptance

package acceptance

import (
	"math"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// failedRanges returns how many Range calls the member has failed. It reads the metrics only once, because the shim's
// reads go on, and would falsify a difference between two readings.
func failedRanges(t *testing.T, m *cluster.Member) (failed float64) {
	page, err := m.Metrics(harnessContext(t, setupTimeout))
	must(t, err)
	series := handledRanges.FindAllStringSubmatch(string(page), -1)
	if len(series) == 0 {
		t.Fatalf("the metrics of %s do not count Range calls", m.Name)
	}
	for _, s := range series {
		count, err := strconv.ParseFloat(s[2], 64)
		if must(t, err); s[1] != "OK" {
			failed += count
		}
	}
	return failed
}

var handledRanges = regexp.MustCompile(`(?m)^grpc_server_handled_total\{grpc_code="(\w+)",grpc_method="Range",.*\} (\S+)$`)

func TestShimsStartQuietlyBesideDistantMembers(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		auth     bool
		warnings int
	}{
		"open": {false, 0},
		"auth": {true, 2}, // The first check does not wait for a login, so each follower logs it.
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Shims: 3, Auth: tt.auth})
				for _, m := range c.Members() {
					m.Shim().Kill()
					must(t, c.SetPeerFault(m, cluster.Fault{Delay: 30 * time.Millisecond}))
				}
				time.Sleep(2 * time.Second)
				for _, m := range c.Members() {
					must(t, m.StartShim())
				}
				const during = 5 * time.Second
				if n := int(math.Round(shimLogRate(c, "took too long", during) * during.Seconds())); n > tt.warnings {
					t.Errorf("the members have logged %d slow requests, want at most %d", n, tt.warnings)
				}
				for _, m := range c.Members() {
					shimAwait(t, c, m, "it serves", shimServes)
				}
			})
		})
	}
}

// This needs virtual time. The shim waits only 2 s for its member's metrics, which an overloaded machine can exceed.
func TestShimStartsBesideALearnerWithoutAFailedRange(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Members: 1, Shims: 2})
		ctx := harnessContext(t, 2*setupTimeout)
		learner, err := c.Add(ctx, true)
		must(t, err)
		var counted float64
		requireNoFailure := func(when string) {
			shimAwait(t, c, learner, "it is a learner", func(s healthsvc.State) bool { return s.Learner && s.Read })
			time.Sleep(2500 * time.Millisecond) // The shim reads the metrics every 2 s.
			failed := failedRanges(t, learner)
			if failed > counted {
				t.Errorf("%s: %.0f Range calls have failed", when, failed-counted)
			}
			counted = failed
		}
		requireNoFailure("started together")

		learner.Shim().Kill()
		must(t, learner.StartShim())
		requireNoFailure("after a restart of the shim")

		learner.Etcd().Kill()
		time.Sleep(3 * time.Second)
		must(t, learner.Start())
		counted = 0
		must(t, learner.Ready(ctx))
		requireNoFailure("after a restart of etcd")

		// This shows that a refusal would have been counted.
		if _, err := membership.CheckQuorum(ctx, learner.Client().ActiveConnection()); err == nil || failedRanges(t, learner) == counted {
			t.Errorf("the learner has not counted a quorum check as failed; its error: %v", err)
		}

		must(t, c.Promote(ctx, learner))
		shimAwait(t, c, learner, "it serves after its promotion", shimServes)
	})
}
