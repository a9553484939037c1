//go:build acceptance

package acceptance

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim"
)

// shimTimeout bounds the wait for a state that a shim reports within seconds.
const shimTimeout = 20 * time.Second

func shimDial(t testing.TB, certs cluster.Certs, address string) *grpc.ClientConn {
	conn, err := servershim.TLS(certs).Dial(address, "")
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// shimAwait returns the first state of the member's shim for which the condition holds.
func shimAwait(t *testing.T, c *cluster.Cluster, m *cluster.Member, what string, holds func(healthsvc.State) bool) healthsvc.State {
	t.Helper()
	conn := shimDial(t, c.Certs(), m.ShimAddress())
	defer conn.Close()
	var state healthsvc.State
	eventually(t, shimTimeout, m.Name+": "+what, func() bool {
		var err error
		state, err = healthsvc.Ask(harnessContext(t, time.Second), conn)
		return err == nil && holds(state)
	})
	return state
}

func shimServes(s healthsvc.State) bool { return s.Serving && s.Leader != 0 }

func shimWarns(cause healthsvc.Cause) func(healthsvc.State) bool {
	return func(s healthsvc.State) bool {
		return slices.ContainsFunc(s.Warnings, func(w healthsvc.Warning) bool { return w.Cause == cause && w.Remedy != "" })
	}
}

// shimDrain drains the member until the test ends, or returns the shim's refusal.
func shimDrain(t *testing.T, certs cluster.Certs, m *cluster.Member) error {
	result, report := context.WithCancelCause(harnessContext(t, shimTimeout))
	conn := shimDial(t, certs, m.ShimAddress())
	go func() { report(healthsvc.HoldDrain(t.Context(), conn, func() { report(nil) })) }()
	<-result.Done()
	if err := context.Cause(result); err != context.Canceled {
		return err
	}
	return nil
}

// shimLogRate returns how often per second the members together log the text during the given time.
func shimLogRate(c *cluster.Cluster, text string, during time.Duration) float64 {
	count := func() (n int) {
		for _, m := range c.Members() {
			n += strings.Count(m.Etcd().Output(), text)
		}
		return n
	}
	before := count()
	time.Sleep(during)
	return float64(count()-before) / during.Seconds()
}

func TestShimOfTheCorruptMemberAloneStopsServing(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Shims: 3})
		leader, corrupt := leaderOf(t, c), followersOf(t, c)[0]
		alarm := func(action pb.AlarmRequest_AlarmAction) {
			request := &pb.AlarmRequest{Action: action, MemberID: corrupt.ID(), Alarm: pb.AlarmType_CORRUPT}
			_, err := pb.NewMaintenanceClient(leader.Client().ActiveConnection()).Alarm(t.Context(), request)
			must(t, err)
		}
		alarm(pb.AlarmRequest_ACTIVATE)
		for _, m := range c.Members() {
			state := shimAwait(t, c, m, "the alarm is known", func(s healthsvc.State) bool { return s.Quorum && len(s.Alarms) > 0 })
			if named := m == corrupt; state.Serving == named || state.Corrupt != named {
				t.Errorf("%s, named by the alarm: %v, serving: %v, corrupt: %v", m.Name, named, state.Serving, state.Corrupt)
			}
		}
		alarm(pb.AlarmRequest_DEACTIVATE)
		shimAwait(t, c, corrupt, "it serves again", shimServes)
	})
}

func TestShimChecksCarryTheToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{Members: 1, Shims: 1, TLS: true, Auth: true})
		m := c.Members()[0]
		shimAwait(t, c, m, "it serves", shimServes)
		time.Sleep(2 * time.Second) // Checks do not wait for the first login.
		if rate := shimLogRate(c, "cannot find a user", 2*time.Second); rate > 0 {
			t.Errorf("etcd logs %.1f stack traces a second", rate)
		}
		if log := m.Shim().Output(); strings.Contains(log, string(healthsvc.CauseCertificateUser)) || strings.Contains(log, cluster.AppPassword) {
			t.Errorf("a false warning or the password is in the log:\n%s", log)
		}
	})
}

func TestShimWarnsAtStart(t *testing.T) {
	t.Parallel()
	for cause, cfg := range map[healthsvc.Cause]cluster.Config{
		healthsvc.CauseCertificateUser: {TLS: true, Auth: true, ShimFlags: []string{"--user="}},
		healthsvc.CauseNoLogin:         {Auth: true, ShimFlags: []string{"--user=app:wrong"}},
		healthsvc.CauseLeaderTransfer:  {Auth: true, ShimFlags: []string{"--move-slow-leader"}},
		healthsvc.CauseNoMetrics:       {ShimFlags: []string{"--move-slow-leader", "--etcd-metrics-url=unix://" + t.TempDir() + "/none"}},
	} {
		t.Run(string(cause), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				cfg.Members, cfg.Shims = 1, 1
				c := start(t, cfg)
				m := c.Members()[0]
				state := shimAwait(t, c, m, "it warns", shimWarns(cause))
				t.Log(state.Warnings)
				eventually(t, shimTimeout, "one log line", func() bool { return strings.Count(m.Shim().Output(), "cause="+string(cause)) == 1 })
				if !state.Serving {
					t.Error("the member does not serve")
				}
			})
		})
	}
}

func TestShimMakesNoFailingCallsToALearner(t *testing.T) {
	t.Parallel()
	for name, auth := range map[string]bool{"open": false, "auth": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := start(t, cluster.Config{Members: 1, Shims: 2, TLS: auth, Auth: auth})
				ctx := harnessContext(t, setupTimeout)
				learner, err := c.Add(ctx, true)
				must(t, err)
				shimAwait(t, c, learner, "it is a learner", func(s healthsvc.State) bool { return s.Learner })
				time.Sleep(2500 * time.Millisecond) // The shim reads the member's metrics every 2 s.
				failed := func() (sum float64) {
					for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
						n, err := learner.Metric(ctx, "grpc_server_handled_total", `grpc_code="`+code.String()+`"`)
						must(t, err)
						sum += n
					}
					return sum
				}
				before := failed()
				time.Sleep(4 * time.Second)
				if n := failed() - before; n > 0 {
					t.Errorf("%v calls failed in 4 s", n)
				}
				must(t, c.Promote(ctx, learner))
				shimAwait(t, c, learner, "it serves after its promotion", shimServes)
			})
		})
	}
}

func TestShimChecksDistantMembersQuietly(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	c := start(t, cluster.Config{Shims: 3})
	for _, m := range c.Members() {
		must(t, c.SetPeerFault(m, cluster.Fault{Delay: 30 * time.Millisecond}))
	}
	time.Sleep(4 * time.Second)
	requireFewWarnings := func(when string) {
		rate := shimLogRate(c, "took too long", 10*time.Second)
		if t.Logf("%s: %.1f slow-request warnings a second", when, rate); rate >= 1 {
			t.Error("want less than one")
		}
	}
	follower := followersOf(t, c)[0]
	follower.Shim().Kill()
	must(t, follower.StartShim())
	requireFewWarnings("with a new shim")

	must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
	shimAwait(t, c, follower, "it reports the partition", func(s healthsvc.State) bool { return !s.Quorum })
	must(t, c.SetPeerFault(follower, cluster.Fault{Delay: 30 * time.Millisecond}))
	shimAwait(t, c, follower, "it serves again", shimServes)

	for _, m := range c.Members() {
		m.Shim().Kill()
	}
	newClient(t, c.ClientConfig())
	requireFewWarnings("with a new client and no shims")
}

func TestShimAtItsLimitIsDrainedOnlyByTheNamedCertificate(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1, Shims: 1, TLS: true, ShimFlags: []string{"--max-connections=1", "--allow-drain=cn=ops"}})
	m := c.Members()[0]
	eventually(t, shimTimeout, "one client listens", func() bool { return shimListen(t, c, m) == nil })
	if err := shimListen(t, c, m); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a second listener: %v", err)
	}
	if err := shimDrain(t, c.Certs(), m); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a drain with the application's certificate, over loopback: %v", err)
	}
	ops, err := c.IssueCert("ops")
	must(t, err)
	must(t, shimDrain(t, ops, m))
	shimAwait(t, c, m, "it drains", func(s healthsvc.State) bool { return s.Draining })
	if log := m.Shim().Output(); !strings.Contains(log, " cn=ops event=drain_started\n") || !strings.Contains(log, "connection limit reached") {
		t.Errorf("the log lacks who drains, or the limit:\n%s", log)
	}
}
