// Watchonce is for the acceptance tests, and uses the library with whatever clientv3 it was built with. It takes a
// user, a password, a key and endpoints. It writes and reads the key, waits for its next change, and prints the
// client's warnings.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
)

func main() {
	cfg := clientv3.Config{Username: os.Args[1], Password: os.Args[2], Endpoints: os.Args[4:]}
	if err := run(cfg, os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func run(cfg clientv3.Config, key string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cli, err := client.New(cfg)
	if err != nil {
		return fmt.Errorf("New: %w", err)
	}
	defer cli.Close()
	put, err := cli.Put(ctx, key, "old")
	if err != nil {
		return fmt.Errorf("Put: %w", err)
	}
	got, err := cli.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("Get: %w", err)
	}
	fmt.Printf("read %s\n", got.Kvs[0].Value)

	events, created := watch(ctx, cli, key, put.Header.Revision+1)
	if !created.Created {
		return fmt.Errorf("the watch was not created: %w", created.Err())
	}
	fmt.Printf("watching at member %d\n", created.Header.MemberId)
	next := <-events
	if len(next.Events) != 1 {
		return fmt.Errorf("the watch has delivered %d events: %w", len(next.Events), next.Err())
	}
	fmt.Printf("changed to %s\n", next.Events[0].Kv.Value)

	for _, w := range client.Warnings(cli) {
		fmt.Printf("warning %s: %s\n", w.Cause, w.Detail)
	}
	return nil
}

// watch tries again if the member has not yet applied the login that precedes the stream. The official client has that
// race too, and the library does not hide it while it leaves watches to clientv3.
func watch(ctx context.Context, cli *clientv3.Client, key string, revision int64) (events clientv3.WatchChan, first clientv3.WatchResponse) {
	const attempts = 5
	for range attempts {
		// Without the prefix, a read of the key could take the watch past a compaction.
		events = cli.Watch(ctx, key, clientv3.WithPrefix(), clientv3.WithRev(revision), clientv3.WithCreatedNotify())
		first = <-events
		if err := first.Err(); err == nil || !strings.Contains(err.Error(), rpctypes.ErrInvalidAuthToken.Error()) {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return events, first
}
