package client_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func expectPut(t *testing.T, cli *clientv3.Client, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	if _, err := cli.Put(ctx, "key", "value"); err != nil {
		t.Errorf("a Put with a timeout of %v: %v", timeout, err)
	}
}

// withShimsAt has shims, so that the members get no reads from the prober.
func withShimsAt(rtt time.Duration) func(*fakemember.Cluster) {
	return func(c *fakemember.Cluster) {
		c.AddShims()
		for _, m := range c.Members {
			m.Away = rtt
		}
	}
}

func countReads(c *fakemember.Cluster, during func()) (reads int) {
	for _, m := range c.Members {
		reads -= m.Requests("Range")
	}
	during()
	for _, m := range c.Members {
		reads += m.Requests("Range")
	}
	return reads
}

func TestWritesAfterAPauseShareOneRead(t *testing.T) {
	usingChanged(t, withShimsAt(5*time.Millisecond), func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		reads := countReads(c, func() {
			var writers sync.WaitGroup
			for range 10 {
				writers.Go(func() {
					for range 50 {
						expectPut(t, cli, time.Second)
					}
				})
			}
			writers.Wait()
		})
		if reads != 1 {
			t.Errorf("ten writers without a pause have caused %d reads, want one", reads)
		}
	})
}

func TestCheckBeforeAWriteCostsNoDeadline(t *testing.T) {
	for _, rtt := range []time.Duration{time.Millisecond, 19 * time.Millisecond, 21 * time.Millisecond, 80 * time.Millisecond} {
		usingChanged(t, withShimsAt(rtt), func(t *testing.T, _ *fakemember.Cluster, cli *clientv3.Client) {
			for _, trips := range []float64{1.1, 2, 2.9, 3, 10} {
				time.Sleep(time.Second)
				expectPut(t, cli, time.Duration(trips*float64(rtt)))
			}
		})
	}
}

func TestWriteJustAfterTheLossOfTheLeaderGoesToItsSuccessor(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		expectPut(t, cli, time.Second)
		time.Sleep(20 * time.Millisecond)
		c.Set(func() { c.Members[0].Lost, c.Members[1].Lost, c.Members[2].Lost = true, true, true })
		time.AfterFunc(time.Second, func() {
			c.Elect(c.Members[1])
			c.Set(func() { c.Members[1].Lost, c.Members[2].Lost = false, false })
		})
		expectPut(t, cli, 5*time.Second)
		if all, lost := c.Puts(); all != 2 || lost > 0 {
			t.Errorf("two Puts were sent %d times, %d to a member without a quorum", all, lost)
		}
	})
}

func TestInterceptorsDoNotSeeTheCheckBeforeAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379", "c:2379")
		defer c.Close()
		// Without a round trip, the check can end while gRPC picks the write again, which then starts a second one.
		withShimsAt(time.Millisecond)(c)
		var seen []string
		record := grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			seen = append(seen, method)
			return invoke(ctx, method, req, reply, cc, opts...)
		})
		beforeAndAfter := slices.Concat([]grpc.DialOption{record}, client.DialOptions(client.WithDialer(c.Dial)), []grpc.DialOption{record})
		cli, err := clientv3.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379", "c:2379"}, Logger: zap.NewNop(), DialOptions: beforeAndAfter})
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		client.Health(cli)
		time.Sleep(2 * time.Second)
		reads := countReads(c, func() { expectPut(t, cli, time.Second) })
		if want := []string{pb.KV_Put_FullMethodName, pb.KV_Put_FullMethodName}; reads != 1 || !slices.Equal(seen, want) {
			t.Errorf("after %d checks the interceptors have seen %v, want one check and %v", reads, seen, want)
		}
	})
}
