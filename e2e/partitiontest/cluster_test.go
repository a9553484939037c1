//go:build acceptance && unix

package partitiontest

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestFaultsTakeEffectAndHeal(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, WithTLS(), WithAuth(), WithShims())
	clients := map[*Member]*clientv3.Client{}
	for _, m := range c.Members() {
		cfg := c.Config()
		cfg.Endpoints = []string{m.Endpoint()}
		cli, err := clientv3.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		clients[m] = cli
	}
	answers := func(m *Member, timeout time.Duration, opts ...clientv3.OpOption) bool {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		resp, err := clients[m].Get(ctx, "key", opts...)
		return err == nil && c.Member(resp.Header.MemberId) == m
	}
	const briefly = 300 * time.Millisecond

	isolated := c.Leader()
	isolated.Isolate()
	if answers(isolated, briefly) || !answers(isolated, waitTimeout, clientv3.WithSerializable()) {
		t.Error("an isolated member must answer serializable reads only")
	}
	follower := c.Follower()
	if leader := c.Leader(); leader == isolated || follower == isolated {
		t.Fatalf("leader %s, follower %s; want neither to be the isolated member %s", leader, follower, isolated)
	}
	follower.Freeze()
	time.Sleep(briefly) // The signal is asynchronous.
	if answers(follower, briefly, clientv3.WithSerializable()) {
		t.Error("a frozen member answers")
	}
	follower.Heal()
	if !answers(follower, waitTimeout) || answers(isolated, briefly) {
		t.Error("Member.Heal must heal its member and no other")
	}
	c.Heal()
	if !answers(isolated, waitTimeout) {
		t.Error("the isolated member does not answer after Cluster.Heal")
	}
}
