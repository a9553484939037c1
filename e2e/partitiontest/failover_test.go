package partitiontest

import (
	"context"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
)

// This is the only test without the tag acceptance that partitions real processes. It has to pass on any machine, so it
// waits for events, and does not care how long they take or which member leads.
func TestWatchLeavesAPartitionedMember(t *testing.T) {
	c := NewCluster(t)
	cli, err := client.New(c.Config())
	if err != nil {
		t.Fatal(err)
	}
	defer cli.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	watch := cli.Watch(ctx, "key", clientv3.WithCreatedNotify())
	created := <-watch
	if !created.Created {
		t.Fatalf("the watch was not created: %v", created.Err())
	}

	isolated := c.Member(created.Header.MemberId)
	isolated.Isolate()
	writer := c.Leader().member.Client()
	c.poll("write at the majority", func(ctx context.Context) bool {
		_, err := writer.Put(ctx, "key", "value") // An election can fail a write.
		return err == nil
	})

	if response := <-watch; len(response.Events) == 0 {
		t.Fatalf("the watch has not left %s: %v, %v", isolated, response.Err(), ctx.Err())
	}
	stale, err := isolated.member.Client().Get(ctx, "key", clientv3.WithSerializable())
	if err != nil || stale.Count != 0 {
		t.Errorf("%s must still answer, and must lack the write: got %v and %v", isolated, stale, err)
	}
}
