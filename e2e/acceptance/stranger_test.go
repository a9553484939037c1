//go:build acceptance

package acceptance

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// The dialer stands for DNS. With passwords, the stranger has the same users, and is too young for our tokens.
func TestStrangerAtTheOldAddressOfAMemberGetsNoWrite(t *testing.T) {
	t.Parallel()
	for name, hasPasswords := range map[string]bool{"open": false, "passwords": true} {
		t.Run(name, func(t *testing.T) { simulate(t, func(t *testing.T) { moveAMemberPastAStranger(t, hasPasswords) }) })
	}
}

func moveAMemberPastAStranger(t *testing.T, hasPasswords bool) {
	c := start(t, cluster.Config{Auth: hasPasswords})
	must(t, fault.GivePast(harnessContext(t, setupTimeout), c, 500))
	stranger := start(t, cluster.Config{Members: 1, Auth: hasPasswords}).Members()[0]
	followers := followersOf(t, c)
	moved := followers[0]
	var isStale atomic.Bool
	cli := newComparedClient(t, withOwnDialer(c, func(ctx context.Context, address string) (net.Conn, error) {
		if isStale.Load() && c.URL(address) == moved.Endpoint() {
			address = strings.TrimPrefix(stranger.Endpoint(), "http://")
		}
		return dialTCP(ctx, address)
	}))
	var failed int
	writeFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			if putWithTimeout(t, cli, 2*time.Second) != nil {
				failed++
			}
		}
	}
	writeFor(6 * time.Second)
	isStale.Store(true)
	moved.Etcd().Kill()
	must(t, moved.Start())
	writeFor(30 * time.Second)
	isStale.Store(false)
	writeFor(time.Minute)
	must(t, c.SetPeerFault(followers[1], cluster.Fault{Drop: true}))
	writeFor(15 * time.Second)

	atStranger, err := stranger.Client().Get(t.Context(), "key")
	if must(t, err); atStranger.Count > 0 || failed > 0 {
		t.Errorf("the stranger has applied %d writes, and %d have failed", atStranger.Header.Revision-1, failed)
	}
	eventually(t, 5*time.Second, "the moved member gets calls", func() bool {
		r, err := cli.Get(harnessContext(t, time.Second), "key", clientv3.WithSerializable())
		return err == nil && r.Header.MemberId == moved.ID()
	})
}
