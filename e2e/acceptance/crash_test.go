//go:build acceptance

package acceptance

import (
	"context"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Each follower stalls for a moment before it is killed, so that the calls which have gone to it are still in flight.
func TestCrashOfAFollowerFailsNoReadOrWrite(t *testing.T) {
	ops := map[string]clientv3.Op{
		"Get":              clientv3.OpGet("key"),
		"serializable Get": clientv3.OpGet("key", clientv3.WithSerializable()),
		"range":            clientv3.OpGet("key", clientv3.WithPrefix()),
		"read-only Txn":    clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet("key", clientv3.WithPrefix())}, nil),
		"Put":              clientv3.OpPut("key", "value"),
		"Txn":              clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("key", "value")}, nil),
	}
	simulateWithEachWriter(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		cli := connect()
		must(t, putWithTimeout(t, cli, setupTimeout))
		for _, follower := range followersOf(t, c) {
			time.Sleep(5 * time.Second)
			must(t, follower.Etcd().Freeze())
			var calling sync.WaitGroup
			for name, op := range ops {
				for range 2 * len(c.Members()) {
					calling.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
						defer cancel()
						if _, err := cli.Do(ctx, op); err != nil {
							t.Errorf("%s: %v", name, err)
						}
					})
				}
			}
			time.Sleep(50 * time.Millisecond)
			follower.Etcd().Kill()
			calling.Wait()
			must(t, follower.Start())
			must(t, follower.Ready(harnessContext(t, setupTimeout)))
		}
	})
}
