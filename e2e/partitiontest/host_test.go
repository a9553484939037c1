//go:build acceptance

package partitiontest

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
)

func TestIsolatedHostHasNoPathToTheCluster(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, WithMembers(1), WithTLS(), WithAuth(), WithShims())
	open := func(cli *clientv3.Client, err error) *clientv3.Client {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cli.Close() })
		return cli
	}
	host := c.NewHost()
	endpointsOnly, advertised := host.Config(), host.Config()
	endpointsOnly.DialOptions, advertised.Endpoints = nil, c.Endpoints()
	onHost := map[string]*clientv3.Client{
		"quorumwise":           open(client.New(host.Config())),
		"endpoints only":       open(clientv3.New(endpointsOnly)),
		"advertised endpoints": open(clientv3.New(advertised)),
	}
	elsewhere := map[string]*clientv3.Client{"another host": open(client.New(c.NewHost().Config()))}
	expect := func(clients map[string]*clientv3.Client, wantAnswer bool, timeout time.Duration) {
		t.Helper()
		for name, cli := range clients {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			if _, err := cli.Get(ctx, "key"); (err == nil) != wantAnswer {
				t.Errorf("%s: error %v, want an answer: %t", name, err, wantAnswer)
			}
			cancel()
		}
	}

	expect(onHost, true, waitTimeout)
	host.Isolate()
	expect(onHost, false, 200*time.Millisecond)
	expect(elsewhere, true, waitTimeout)
	c.Heal()
	expect(onHost, true, waitTimeout)
}
