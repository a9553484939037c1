//go:build acceptance

package acceptance

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// jammingKey blocks the [jammableConn] on which it is read.
const jammingKey = "this key jams its connection"

// jammableConn blocks the write that has jammingKey, and with it all later frames. That write fails when broken is closed.
type jammableConn struct {
	net.Conn
	broken <-chan struct{}
}

func (c jammableConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(jammingKey)) {
		<-c.broken
		c.Close()
	}
	return c.Conn.Write(b)
}

// The watch leaves its member as the outage begins, on a connection that breaks before it has sent the new stream. gRPC
// would retry that stream transparently, with a start revision from before the restore.
func TestWatchMissesNoEventIfItsMoveWasUnsentBeforeARestore(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c, ctx := start(t, cluster.Config{}), harnessContext(t, 2*time.Minute)
		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		broken := make(chan struct{})
		cfg := c.ClientConfig()
		cfg.DialOptions = append(cfg.DialOptions, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dialTCP(ctx, address)
			return jammableConn{conn, broken}, err
		}))
		cli := newClient(t, cfg)
		events := cli.Watch(ctx, "quiet", clientv3.WithCreatedNotify())
		watched := w.member(w.next(events).Header.MemberId)
		w.mustDeliver(events, "quiet")

		loseTheMove := func() {
			jamEachConnection(ctx, cli, len(c.Members()))
			watched.Etcd().Kill()
			time.Sleep(200 * time.Millisecond)
			setAllClientFaults(t, c, cluster.Fault{Drop: true})
			close(broken)
		}
		outageCase{restores: true, beforeKill: loseTheMove}.beginOutage(ctx, w)
		changes := w.putRepeatedly("quiet", 2*revisionsLostInARestore)
		setAllClientFaults(t, c, cluster.Fault{})
		if got := w.nextNews(events).Events; len(got) == 0 || got[0].Kv.ModRevision != changes[0] {
			t.Errorf("got the events %v, want them from revision %d on", got, changes[0])
		}
	})
}

// jamEachConnection relies on serializable reads, which take the client's connections in turn.
func jamEachConnection(ctx context.Context, cli *clientv3.Client, connections int) {
	for range connections {
		call, cancel := context.WithTimeout(ctx, time.Millisecond)
		_, _ = cli.Get(call, jammingKey, clientv3.WithSerializable()) // It times out in the jam.
		cancel()
	}
}
