package client_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/quorumwise/quorumwise/client"
)

// A Lock, Unlock, Campaign or Resign that fails can leave its key behind, which blocks every other contender for as long
// as the session lives. So close that session, and go on with a new one. Repeating the call with the old session is not
// safe: a deletion that arrives late would remove the key of the next turn.
func Example_failedUnlock() {
	endpoint, stop := etcd()
	defer stop()
	cli, err := client.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer cli.Close()

	var session *concurrency.Session
	withLock := func(ctx context.Context, work func()) (err error) {
		if session == nil {
			if session, err = concurrency.NewSession(cli, concurrency.WithTTL(10)); err != nil {
				return err
			}
		}
		mutex := concurrency.NewMutex(session, "/locks/report")
		if err = mutex.Lock(ctx); err == nil {
			work()
			err = mutex.Unlock(ctx)
		}
		if err != nil {
			// Close revokes the lease. If that fails too, the key goes when the TTL is over.
			err = errors.Join(err, session.Close())
			session = nil
		}
		return err
	}

	// The first Unlock fails here because its context has ended. A lost leader would have the same effect.
	failing, fail := context.WithCancel(context.Background())
	fmt.Println("first turn:", withLock(failing, fail))

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	fmt.Println("second turn:", withLock(ctx, func() { fmt.Println("the lock was free") }))
	// Output:
	// first turn: context canceled
	// the lock was free
	// second turn: <nil>
}
