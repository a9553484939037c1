//go:build acceptance

package acceptance

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// dialFirewall is a dialer that can silence its data connections, and leaves those of checks alone.
type dialFirewall struct {
	acknowledges bool // TCP keeps working, as with a stuck proxy. Only HTTP/2 pings notice that.

	mu    sync.Mutex
	drops []func() error
}

func (f *dialFirewall) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if isData := credentials.ClientHandshakeInfoFromContext(ctx).Attributes != nil; err != nil || !isData {
		return conn, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.acknowledges {
		deaf := &dialDeafConn{Conn: conn}
		f.drops = append(f.drops, func() error { deaf.deaf.Store(true); return nil })
		return deaf, nil
	}
	f.drops = append(f.drops, func() error { return dialDropPackets(conn.(*net.TCPConn)) })
	return conn, nil
}

func (f *dialFirewall) drop(t *testing.T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, drop := range f.drops {
		must(t, drop())
	}
}

// dialDropPackets makes the kernel discard every packet that arrives for an open connection.
func dialDropPackets(conn *net.TCPConn) error {
	socket, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	_ = socket.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	return err
}

type dialDeafConn struct {
	net.Conn
	deaf atomic.Bool
}

func (c *dialDeafConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.deaf.Load() {
			return n, err
		}
	}
}

func TestDialNoticesADroppedDataConnection(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{})
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for name, tt := range map[string]struct {
		kind         string
		acknowledges bool
	}{
		"firewall":              {"New", false},
		"firewall, DialOptions": {"DialOptions", false},
		"stuck proxy":           {"New", true},
	} {
		firewall := &dialFirewall{acknowledges: tt.acknowledges}
		cfg := c.ClientConfig()
		cfg.Endpoints, cfg.DialOptions = cfg.Endpoints[:1], []grpc.DialOption{grpc.WithContextDialer(firewall.dial)}
		cli, err := dialClients[tt.kind](cfg)
		must(t, err)
		t.Cleanup(func() { cli.Close() })
		events := cli.Watch(t.Context(), name)
		time.Sleep(500 * time.Millisecond)
		firewall.drop(t)
		dropped := time.Now()
		_, err = leaderOf(t, c).Client().Put(t.Context(), name, "")
		must(t, err)
		waiting.Go(func() {
			select {
			case r := <-events:
				silence := time.Since(dropped)
				if t.Logf("%s: silent for %v", name, silence); len(r.Events) != 1 || silence < time.Second {
					t.Errorf("%s: got %v (%v), want the event on a new connection", name, r.Events, r.Err())
				}
			case <-time.After(15 * time.Second):
				t.Errorf("%s: the watch is silent for more than 15 s", name)
			}
		})
	}
}
