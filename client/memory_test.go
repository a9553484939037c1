package client_test

import (
	"context"
	"runtime"
	"testing"
	"time"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestWriteThatTimedOutIsNotKept(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		c.Set(func() { c.Members[0].Deaf = true })
		var values []weak.Pointer[byte]
		for range 10 {
			request := &pb.PutRequest{Key: []byte("key"), Value: make([]byte, 256<<10)}
			values = append(values, weak.Make(&request.Value[0]))
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			if _, err := pb.NewKVClient(cli.ActiveConnection()).Put(ctx, request); err == nil {
				t.Fatal("the Put was answered")
			}
			cancel()
		}
		time.Sleep(time.Second)
		runtime.GC()
		for i, value := range values {
			if value.Value() != nil {
				t.Errorf("the value of Put %d is still in memory", i)
			}
		}
	})
}
