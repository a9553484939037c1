package client_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/picker"
)

// openWithInterval returns a client that shares its checks with the others that get the same dialer option.
func openWithInterval(t *testing.T, dialer grpc.DialOption, interval time.Duration) *clientv3.Client {
	cfg := clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{dialer}}
	cli, err := client.New(cfg, client.WithCheckInterval(interval))
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second)
	return cli
}

// checksPerMinute counts the quorum checks of one member.
func checksPerMinute(m *fakemember.Member) int {
	before := m.Requests("Range")
	time.Sleep(time.Minute)
	return m.Requests("Range") - before
}

func TestInvalidCheckIntervalIsRefusedWithTheRange(t *testing.T) {
	const want = "check interval 5s: want 250ms to 2s"
	cfg, option := clientv3.Config{Endpoints: threeMembers, Logger: zap.NewNop()}, client.WithCheckInterval(5*time.Second)
	_, errOfNew := client.New(cfg, option)
	cfg.DialOptions = client.DialOptions(option)
	_, errOfDialOptions := clientv3.New(cfg)
	for _, err := range []error{errOfNew, errOfDialOptions} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestClientsThatShareChecksEachGetTheirInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(threeMembers...)
		defer c.Close()
		dialer := grpc.WithContextDialer(picker.Dialer(c.Dial))
		slow := openWithInterval(t, dialer, 2*time.Second)
		defer slow.Close()
		_, memberOfSlow := keepAliveAtLeader(t, c, slow)
		expectChecks := func(when string, m *fakemember.Member, want int) {
			if got := checksPerMinute(m); got < want-1 || got > want+1 {
				t.Errorf("%s: %d checks a minute, want %d", when, got, want)
			}
		}
		expectChecks("alone", memberOfSlow, 30)
		for interval, want := range map[time.Duration]int{time.Second: 60, 0: 120} {
			fast := openWithInterval(t, dialer, interval)
			_, memberOfFast := keepAliveAtLeader(t, c, fast)
			expectChecks("beside a faster client, whose member has", memberOfFast, want)
			if got := checksPerMinute(memberOfSlow); got < 29 {
				t.Errorf("beside a faster client: %d checks a minute, want at least 30", got)
			}
			fast.Close()
			expectChecks("alone again", memberOfSlow, 30)
		}
	})
}

// In each case the leader is lost between two routine checks.
func TestCheckIntervalDelaysNoCallAndNoReport(t *testing.T) {
	for name, passes := range map[string]func(*testing.T, *clientv3.Client, *fakemember.Cluster) bool{
		"Get": func(t *testing.T, cli *clientv3.Client, _ *fakemember.Cluster) bool {
			_, err := cli.Get(t.Context(), "key")
			return err == nil
		},
		"Put": func(t *testing.T, cli *clientv3.Client, c *fakemember.Cluster) bool {
			return putWithin(t, cli, 5*time.Second) == nil && c.Members[0].Requests("Put") == 0
		},
		"Health": func(_ *testing.T, cli *clientv3.Client, _ *fakemember.Cluster) bool {
			return slices.ContainsFunc(client.Health(cli), func(m client.Member) bool { return m.State == client.Suspect })
		},
		"Ready": func(t *testing.T, cli *clientv3.Client, c *fakemember.Cluster) bool {
			before := c.Members[1].Requests("Range")
			return client.Ready(t.Context(), cli) == nil && c.Members[1].Requests("Range") > before
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := fakemember.New(threeMembers...)
				defer c.Close()
				cli := openWithInterval(t, grpc.WithContextDialer(picker.Dialer(c.Dial)), 2*time.Second)
				defer cli.Close()
				_, serving := keepAlive(t, c, cli)
				time.Sleep(5 * time.Second)
				for before := serving.Requests("Range"); serving.Requests("Range") == before; {
					time.Sleep(10 * time.Millisecond)
				}
				time.Sleep(600 * time.Millisecond) // The next routine check is 1.4 s away.
				c.Elect(c.Members[1])
				c.Set(func() { c.Members[0].Lost = true })
				began := time.Now()
				if !passes(t, cli, c) || time.Since(began) > 500*time.Millisecond {
					t.Errorf("it has failed, or taken too long: %v", time.Since(began))
				}
			})
		})
	}
}
