package client_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// question returns the states of the members, in the order of their endpoints.
type question func(*testing.T, *clientv3.Client) string

func askHealth(_ *testing.T, cli *clientv3.Client) string {
	var states []string
	for _, m := range client.Health(cli) {
		states = append(states, string(m.State))
	}
	return strings.Join(states, " ")
}

func askMetrics(t *testing.T, _ *clientv3.Client) string {
	registry := prometheus.NewRegistry()
	registry.MustRegister(client.Metrics()...)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var states []string
	for _, family := range families {
		for _, series := range family.GetMetric() {
			if family.GetName() == "quorumwise_client_member_state" && series.GetGauge().GetValue() == 1 {
				states = append(states, series.GetLabel()[2].GetValue())
			}
		}
	}
	return strings.Join(states, " ")
}

// idleSetup is a client that makes no calls, and how the application asks it.
type idleSetup struct {
	ask       question
	shims     bool
	tolerance time.Duration
}

func withEachIdleClient(t *testing.T, test func(*testing.T, *fakemember.Cluster, *clientv3.Client, idleSetup)) {
	for name, setup := range map[string]idleSetup{
		"Health":         {ask: askHealth},
		"metrics":        {ask: askMetrics},
		"shims":          {ask: askHealth, shims: true},
		"high tolerance": {ask: askHealth, tolerance: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := fakemember.New(threeMembers...)
				defer c.Close()
				if setup.shims {
					c.AddShims()
				}
				cli, err := client.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithDialer(c.Dial), client.WithStallTolerance(setup.tolerance))
				if err != nil {
					t.Fatal(err)
				}
				defer cli.Close()
				time.Sleep(62 * time.Second)
				test(t, c, cli, setup)
			})
		})
	}
}

func setLost(c *fakemember.Cluster, lost bool, members ...*fakemember.Member) {
	c.Set(func() {
		for _, m := range members {
			m.Lost = lost
		}
	})
}

// expect takes a regular expression for the whole answer.
func (s idleSetup) expect(t *testing.T, cli *clientv3.Client, want string, within time.Duration) {
	t.Helper()
	began := time.Now()
	if got := s.ask(t, cli); !regexp.MustCompile("^"+want+"$").MatchString(got) || time.Since(began) > within {
		t.Errorf("got %q after %v, want %q within %v", got, time.Since(began), want, within)
	}
}

func TestClientThatIsAskedRegularlyIsCurrent(t *testing.T) {
	const oneRound = 180 * time.Millisecond // It may have to keep its distance from the previous one.
	for _, every := range []time.Duration{10 * time.Second, time.Minute} {
		t.Run(fmt.Sprint(every), func(t *testing.T) {
			withEachIdleClient(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client, s idleSetup) {
				s.ask(t, cli)
				changeBeforeTheNextQuestion := func(by time.Duration, lost bool, members ...*fakemember.Member) {
					time.Sleep(every - by)
					setLost(c, lost, members...)
					time.Sleep(by)
				}
				changeBeforeTheNextQuestion(time.Second+s.tolerance, true, c.Members[1])
				s.expect(t, cli, "healthy (suspect|unhealthy) healthy", oneRound)
				time.Sleep(every)
				s.expect(t, cli, "healthy unhealthy healthy", oneRound)
				changeBeforeTheNextQuestion(3*time.Second, false, c.Members[1])
				s.expect(t, cli, "healthy healthy healthy", oneRound)
				changeBeforeTheNextQuestion(6*time.Second, true, c.Members...)
				s.expect(t, cli, "unknown unknown unknown", 750*time.Millisecond)
				time.Sleep(every)
				s.expect(t, cli, "unknown unknown unknown", 0)
				if !slices.ContainsFunc(client.Warnings(cli), func(w client.Warning) bool { return w.Cause == "checks_fail" }) {
					t.Errorf("the warnings are %v, want checks_fail", client.Warnings(cli))
				}
			})
		})
	}
}

func TestClientThatIsPolledAnswersAtOnce(t *testing.T) {
	withEachIdleClient(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client, s idleSetup) {
		pollFor := func(duration time.Duration, want string) {
			for began := time.Now(); time.Since(began) < duration; time.Sleep(250 * time.Millisecond) {
				s.expect(t, cli, ".*", 0)
			}
			s.expect(t, cli, want, 0)
		}
		s.ask(t, cli)
		synctest.Wait() // With shims that has returned at once, and a heartbeat of the same instant could overtake its effect.
		setLost(c, true, c.Members[1])
		pollFor(time.Second+s.tolerance, "healthy unhealthy healthy")
		setLost(c, false, c.Members[1])
		pollFor(3*time.Second, "healthy healthy healthy")
		setLost(c, true, c.Members...)
		pollFor(6*time.Second, "unknown unknown unknown")
	})
}

func TestFirstQuestionAfterARestWaitsForOneRound(t *testing.T) {
	const rest, oneRound = 4*time.Minute + 7*time.Second, 250 * time.Millisecond
	withEachIdleClient(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client, s idleSetup) {
		s.expect(t, cli, "healthy healthy healthy", time.Millisecond)
		time.Sleep(rest)
		if calls := ownCalls(c); calls > 0.5 {
			t.Errorf("a client that nobody asks makes %.2f calls a second", calls)
		}
		setLost(c, true, c.Members[1])
		time.Sleep(time.Second)
		s.expect(t, cli, "healthy (suspect|unhealthy) healthy", oneRound)
		time.Sleep(rest)
		setLost(c, false, c.Members[1])
		time.Sleep(time.Second)
		s.expect(t, cli, "healthy healthy healthy", oneRound)
		time.Sleep(rest)
		setLost(c, true, c.Members...)
		time.Sleep(time.Second)
		const allLost = "((unknown|suspect) ?){3}" // The first shim that reports the loss makes its member suspect.
		s.expect(t, cli, allLost, 750*time.Millisecond)
		s.expect(t, cli, allLost, 0)
	})
}

func TestFirstQuestionAfterARestNamesTheCurrentLeader(t *testing.T) {
	withEachIdleClient(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client, _ idleSetup) {
		c.Set(func() {
			for _, m := range c.Members {
				m.Away = 10 * time.Millisecond
			}
		})
		c.Elect(c.Members[2])
		time.Sleep(time.Second)
		if s := client.Health(cli); !s[2].Leads {
			t.Errorf("got %+v, want the third member to lead", s)
		}
	})
}

// The round waits for the lost member for longer than a question does.
func TestFirstQuestionAfterARestShowsTheDistantMembersThatHavePassed(t *testing.T) {
	distant := func(c *fakemember.Cluster) {
		for _, m := range c.Members {
			m.Away = 400 * time.Millisecond
		}
	}
	usingChanged(t, distant, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		time.Sleep(62 * time.Second)
		setLost(c, true, c.Members[1])
		for _, m := range client.Health(cli) {
			if healthy := m.State == "healthy"; healthy == (m.Endpoint == "b:2379") {
				t.Errorf("%s is %s", m.Endpoint, m.State)
			}
		}
	})
}
