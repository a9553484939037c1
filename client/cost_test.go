package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// measuredCall makes one call with a deadline, as applications do.
type measuredCall struct {
	name string
	op   clientv3.Op
}

var measuredCalls = []measuredCall{{"Get", clientv3.OpGet("key")}, {"Put", clientv3.OpPut("key", "value")}}

func (c measuredCall) make(t testing.TB, cli *clientv3.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := cli.Do(ctx, c.op); err != nil {
		t.Error(err)
	}
}

// bothClients returns two clients that have settled on the same members, which run in this process.
func bothClients(t testing.TB) (official, ours *clientv3.Client) {
	endpoints := []string{"a:2379", "b:2379", "c:2379"}
	c := fakemember.New(endpoints...)
	t.Cleanup(c.Close)
	cfg := clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()}
	ours, err := client.New(cfg, client.WithDialer(c.Dial))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ours.Close() })
	cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(c.Dial)}
	if official, err = clientv3.New(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { official.Close() })
	time.Sleep(time.Second)
	return official, ours
}

func TestCallAddsFewAllocations(t *testing.T) {
	const maxAdded = 15
	synctest.Test(t, func(t *testing.T) {
		official, ours := bothClients(t)
		for _, call := range measuredCalls {
			allocations := func(cli *clientv3.Client) float64 {
				return testing.AllocsPerRun(1000, func() { call.make(t, cli) })
			}
			added := allocations(ours) - allocations(official)
			t.Logf("%s adds %v allocations", call.name, added)
			if added > maxAdded {
				t.Errorf("want at most %d", maxAdded)
			}
		}
	})
}

// BenchmarkCall is for profiles of a call through a real channel. Its times include the members.
func BenchmarkCall(b *testing.B) {
	official, ours := bothClients(b)
	for _, call := range measuredCalls {
		for name, cli := range map[string]*clientv3.Client{"official": official, "quorumwise": ours} {
			b.Run(call.name+"/"+name, func(b *testing.B) {
				b.ReportAllocs()
				b.SetParallelism(32)
				b.RunParallel(func(parallel *testing.PB) {
					for parallel.Next() {
						call.make(b, cli)
					}
				})
			})
		}
	}
}
