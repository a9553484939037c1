package client_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

const (
	ours, foreign = 0xc1, 0xc2 // cluster IDs
	service       = "etcd:2379"
	password      = "secret-password"
	token         = "secret-token"
)

// network starts with members 1 to 3 at m1:2379 to m3:2379, and a random load balancer at the service address.
// The lock of Set also guards its own fields.
type network struct {
	*fakemember.Cluster
	logger   *slog.Logger
	log      strings.Builder
	balanced []net.Conn // the connections to the service
}

// inNetwork runs a test in a bubble, which also fails if a goroutine is left.
func inNetwork(t *testing.T, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{Cluster: fakemember.New("m1:2379")}
		n.logger = slog.New(slog.NewTextHandler(n, nil))
		n.Members[0].ClusterID, n.Routes = ours, map[string][]*fakemember.Member{"m1:2379": n.Members}
		n.Routes[service] = []*fakemember.Member{n.Members[0], n.add(ours), n.add(ours)}
		for _, m := range n.Members {
			m.Name = "started"
		}
		t.Cleanup(func() {
			time.Sleep(time.Second) // A closed client releases its connections within a second.
			if n.Close(); n.logged("secret") > 0 {
				t.Error("a password or token was logged")
			}
			if t.Failed() && testing.Verbose() {
				t.Log(n.log.String())
			}
		})
		test(t, n)
	})
}

func (n *network) add(cluster uint64) *fakemember.Member {
	m := n.Add(fmt.Sprintf("m%d:2379", len(n.Members)+1))
	m.ClusterID = cluster
	return m
}

func (n *network) logins() (sum int) {
	for _, m := range n.Members {
		sum += m.Requests("Authenticate")
	}
	return sum
}

// advertise sets every member's client URLs, in which # stands for its ID.
func (n *network) advertise(urls string) {
	for _, m := range n.Members {
		m.URLs = strings.Fields(strings.ReplaceAll(urls, "#", fmt.Sprint(m.ID)))
	}
}

func (n *network) Write(line []byte) (int, error) {
	n.Set(func() { n.log.Write(line) })
	return len(line), nil
}

func (n *network) logged(text string) (count int) {
	n.Set(func() { count = strings.Count(n.log.String(), text) })
	return count
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Dial(ctx, address)
	if err == nil && address == service {
		n.Set(func() { n.balanced = append(n.balanced, conn) })
	}
	return conn, err
}

// detour sends the next connection to the service to m.
func (n *network) detour(m *fakemember.Member) {
	n.Balance = func(address string, members []*fakemember.Member) *fakemember.Member {
		if address != service {
			return members[0]
		}
		n.Balance = nil
		return m
	}
}

// balanceByLeastConnections returns the counts of open connections, by member ID.
func (n *network) balanceByLeastConnections() *[4]atomic.Int64 {
	var open [4]atomic.Int64
	n.Balance = func(_ string, members []*fakemember.Member) *fakemember.Member {
		m := slices.MinFunc(members, func(a, b *fakemember.Member) int { return int(open[a.ID].Load() - open[b.ID].Load()) })
		open[m.ID].Add(1)
		m.Wrap = func(conn net.Conn) net.Conn { return countedConn{conn, sync.OnceFunc(func() { open[m.ID].Add(-1) })} }
		return m
	}
	return &open
}

type countedConn struct {
	net.Conn
	release func()
}

func (c countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
