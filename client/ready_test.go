package client_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// setAllLost takes the quorum from all members, or gives it back.
func setAllLost(c *fakemember.Cluster, lost bool) {
	c.Set(func() {
		for _, m := range c.Members {
			m.Lost = lost
		}
	})
}

func TestReadyFollowsTheQuorum(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		c.Set(func() { c.Members[1].Lost = true })
		time.Sleep(4 * time.Minute) // The client rests, and must not answer from memory.
		if err := client.Ready(t.Context(), cli); err != nil {
			t.Errorf("without one follower: %v", err)
		}
		time.Sleep(4 * time.Minute)
		setAllLost(c, true)
		time.Sleep(2 * time.Second)
		began := time.Now()
		err := client.Ready(t.Context(), cli)
		if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "b:2379: no answer to a quorum check") || took > 3*time.Second {
			t.Errorf("without a quorum: %v after %v, want the reason of each member within 3s", err, took)
		}
		setAllLost(c, false)
		if err := client.Ready(t.Context(), cli); err != nil {
			t.Errorf("as soon as the quorum is back: %v", err)
		}
	})
}

func TestReadyEndsWithItsContextOrItsClient(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		const timeout = 50 * time.Millisecond
		time.Sleep(4 * time.Minute)
		setAllLost(c, true)
		time.Sleep(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		began := time.Now()
		if err := client.Ready(ctx, cli); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != timeout {
			t.Errorf("got %v after %v, want the end of the context", err, time.Since(began))
		}
		setAllLost(c, false)
		time.Sleep(5 * time.Second)
		if err := client.Ready(ctx, cli); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a context that has ended: %v", err)
		}
		cli.Close()
		if err := client.Ready(t.Context(), cli); err == nil || !strings.Contains(err.Error(), "closed") {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestHealthSaysWhyAnOnlyMemberIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379")
		defer c.Close()
		cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379"}, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		client.Health(cli) // This starts the checks. While the first is under way, the reason says that it has no answer.
		time.Sleep(time.Second)
		const want = "it is the only endpoint, so there is none to compare it with"
		if got := client.Health(cli); len(got) != 1 || got[0].State != client.Unknown || got[0].Reason != want {
			t.Errorf("got %+v, want one unknown member with the reason %q", got, want)
		}
	})
}

func TestOnlyMemberIsCheckedJustForHealthReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379")
		defer c.Close()
		config := clientv3.Config{Endpoints: []string{"a:2379"}, Logger: zap.NewNop()}
		cli, err := client.New(config, client.WithDialer(c.Dial), client.WithoutDiscovery())
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		if _, err := cli.Put(t.Context(), "key", "value"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if checks := c.Members[0].Requests("Range"); checks != 0 {
			t.Errorf("the member got %d checks before any health report, want none", checks)
		}
		client.Health(cli)
		time.Sleep(time.Second)
		if c.Members[0].Requests("Range") == 0 {
			t.Error("the member got no check for a health report")
		}
	})
}

// An only endpoint is never called healthy, so a read has to tell.
func TestReadyOfAnOnlyMember(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fakemember.Member)
		ready  bool
	}{
		"it works":            {func(*fakemember.Member) {}, true},
		"it denies the read":  {func(m *fakemember.Member) { m.Login = true }, true},
		"it has no quorum":    {func(m *fakemember.Member) { m.Lost = true }, false},
		"it refuses to speak": {func(m *fakemember.Member) { m.Down = true }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := fakemember.New("a:2379")
			defer c.Close()
			c.Set(func() { tt.change(c.Members[0]) })
			cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379"}, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
			if err != nil {
				t.Fatal(err)
			}
			defer cli.Close()
			if err := client.Ready(t.Context(), cli); (err == nil) != tt.ready {
				t.Errorf("%s: got %v, want ready to be %t", name, err, tt.ready)
			}
		})
	}
}

func countCalls(calls *atomic.Int32) grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		calls.Add(1)
		return invoke(ctx, method, req, reply, cc, opts...)
	})
}

func TestQuestionsAreNoCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		var calls atomic.Int32
		before := []grpc.DialOption{countCalls(&calls), grpc.WithIdleTimeout(time.Minute)}
		options := append(append(before, client.DialOptions(client.WithDialer(c.Dial))...), countCalls(&calls))
		cli, err := clientv3.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop(), DialOptions: options})
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		for _, rest := range []time.Duration{0, 2 * time.Minute} { // gRPC has no policy for a new channel, or for one that has been idle.
			time.Sleep(rest)
			if state := cli.ActiveConnection().GetState(); state != connectivity.Idle {
				t.Errorf("after %v the channel is %v, want the application's idle timeout to hold", rest, state)
			}
			members := len(client.Health(cli))
			if states := askHealth(t, cli); rest > 0 && states != "healthy healthy healthy" {
				t.Errorf("the members are %s after a rest, want all healthy", states)
			}
			time.Sleep(time.Second)
			ctx, cancel := context.WithCancel(t.Context())
			status, warnings, err := <-client.Changes(ctx, cli), client.Warnings(cli), client.Ready(ctx, cli)
			cancel()
			if members != 3 || len(status.Members) != 3 || len(warnings) > 0 || err != nil {
				t.Errorf("after %v: %d members, %v, %v and %v, want three that work", rest, members, status, warnings, err)
			}
		}
		if _, err := pb.NewKVClient(cli.ActiveConnection()).Range(t.Context(), &pb.RangeRequest{}); err != nil || calls.Load() != 2 {
			t.Errorf("the interceptors have seen %d calls (%v), want each to see just the one read", calls.Load(), err)
		}
	})
}

type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logLines) take() (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines, l.lines = l.lines, nil
	return lines
}

func TestOutageIsLoggedOnceAndSoIsItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		log := &logLines{}
		cli, err := client.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithDialer(c.Dial), client.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		client.Changes(t.Context(), cli)
		time.Sleep(10 * time.Second)
		log.take()
		for _, step := range []struct {
			lost bool
			want []string
		}{
			{true, []string{"no etcd member has a quorum", `summary" status=ongoing`}},
			{false, []string{"no etcd member passed a quorum check", "etcd has a quorum again", `warning resolved" cause=checks_fail`, `summary" status=over`}},
		} {
			setAllLost(c, step.lost)
			time.Sleep(time.Minute)
			if lines := log.take(); !slices.EqualFunc(lines, step.want, strings.Contains) {
				t.Errorf("got %q, want one line with each of %q", lines, step.want)
			}
		}
	})
}

// The last member is suspect before its first pass.
func TestMembersAreLoggedWhenTheyFirstWorkAfterAStartInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		setAllLost(c, true)
		log := &logLines{}
		cli, err := client.New(clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithDialer(c.Dial), client.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		client.Changes(t.Context(), cli)
		time.Sleep(time.Minute)
		c.Set(func() { c.Members[0].Lost, c.Members[1].Lost = false, false })
		for client.Health(cli)[2].State != client.Suspect {
			time.Sleep(time.Millisecond)
		}
		setAllLost(c, false)
		time.Sleep(time.Minute)
		if lines := strings.Join(log.take(), ""); strings.Count(lines, "etcd member is healthy") != len(threeMembers) {
			t.Errorf("want each member to be called healthy once:\n%s", lines)
		}
	})
}

// The latest round of checks is older than the loss of the connections.
func TestReadyNeedsAConnection(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		client.Health(cli)
		time.Sleep(1100 * time.Millisecond) // This is between two rounds.
		for _, m := range c.Members {
			c.Set(func() { m.Down = true })
			m.Stop()
		}
		synctest.Wait()
		if err := client.Ready(t.Context(), cli); err == nil {
			t.Error("the client is ready without a connection")
		}
	})
}

func TestClientWithoutAChannelIsNotReady(t *testing.T) {
	if err := client.Ready(t.Context(), clientv3.NewCtxClient(t.Context())); err == nil {
		t.Error("got no error")
	}
}

// Both channels have the same target.
func TestQuestionsAreNotAnsweredByTheChannelOfADial(t *testing.T) {
	using(t, func(t *testing.T, _ *fakemember.Cluster, cli *clientv3.Client) {
		conn, err := cli.Dial("b:2379")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Connect()
		if time.Sleep(time.Second); len(client.Health(cli)) != 3 {
			t.Errorf("got %+v, want the client's three members", client.Health(cli))
		}
	})
}
