package client_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
)

// compareAndSwap writes the value if the key still has the mod revision rev, which is 0 for a missing key.
// A retry recognizes an earlier attempt by its value, so the value must be unique to this write.
//
// It returns false if another writer has changed the key. After a retry, that writer may have overwritten our value.
// If it returns an error, the write may have been applied, or may still be.
func compareAndSwap(ctx context.Context, cli *clientv3.Client, key, value string, rev int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	isRetry := false
	for backoff := 50 * time.Millisecond; ; backoff = min(2*backoff, 2*time.Second) {
		attempt, cancelAttempt := context.WithTimeout(ctx, 5*time.Second)
		resp, err := cli.Txn(attempt).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", rev)).
			Then(clientv3.OpPut(key, value)).
			Else(clientv3.OpGet(key)).
			Commit()
		cancelAttempt()
		switch {
		case err == nil && resp.Succeeded:
			return true, nil
		case err == nil: // The key has changed, possibly by an earlier attempt of this call.
			current := resp.Responses[0].GetResponseRange().GetKvs()
			return isRetry && len(current) == 1 && string(current[0].Value) == value, nil
		case !client.OutcomeUnknown(err), errors.Is(err, rpctypes.ErrNoSpace): // A retry would fail too.
			return false, err
		}
		select {
		case <-time.After(backoff):
			isRetry = true
		case <-ctx.Done():
			return false, err
		case <-cli.Ctx().Done(): // The client was closed.
			return false, err
		}
	}
}

// A write with an unknown outcome can still be applied later, over newer data. A compare-and-swap transaction cannot
// overwrite a newer value, so it is safe to retry. The first attempt has to compare too.
func ExampleOutcomeUnknown() {
	endpoint, stop := etcd()
	defer stop()
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()

	ctx := context.Background()
	fmt.Println(compareAndSwap(ctx, cli, "owner", "worker-1", 0))
	fmt.Println(compareAndSwap(ctx, cli, "owner", "worker-2", 0)) // The key is no longer new.
	// Output:
	// true <nil>
	// false <nil>
}
