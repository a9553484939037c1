package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
)

// caller is one of the application's long-lived clients, as the recovery check uses it.
type caller struct {
	app    *app
	worker string
	kv     clientv3.KV
	conn   grpc.ClientConnInterface
	// renew keeps a lease alive in the client's own way, until that fails, the lease is gone or ctx ends.
	renew func(ctx context.Context, id clientv3.LeaseID, renewed func()) error
}

func (a *app) callers() []caller {
	callers := []caller{a.callerOf("client", a.cli)}
	if rare := a.companions.rare; rare != nil {
		callers = append(callers, a.callerOf(habit.Rare.Worker(0), rare))
	}
	for _, s := range a.companions.stubs {
		callers = append(callers, caller{app: a, worker: fmt.Sprint("stub ", s.number), kv: s.kv(), conn: s.conn, renew: s.renew})
	}
	return callers
}

// callerOf renews on the client's own keepalive stream, which all its sessions share.
func (a *app) callerOf(worker string, cli *clientv3.Client) caller {
	renew := func(ctx context.Context, id clientv3.LeaseID, renewed func()) error {
		renewals, err := cli.KeepAlive(ctx, id)
		if err != nil {
			return err
		}
		for range renewals {
			renewed()
		}
		return nil
	}
	return caller{app: a, worker: worker, kv: cli, conn: cli.ActiveConnection(), renew: renew}
}

func (c caller) checks() []check {
	const pending = "it has not finished"
	return []check{
		{c.worker, recovery.Calls, pending, c.readAndWrite},
		{c.worker, recovery.Session, pending, c.keepSession},
		{c.worker, recovery.Locks, pending, c.takeLocks},
	}
}

// timeout has room for all calls of one try.
func (c caller) timeout() time.Duration {
	return min(max(c.app.Profile.Deadline, callTimeout), recovery.Timeout/3)
}

func (c caller) key(name string) string { return c.app.Prefix + "recovery/" + name }

// readAndWrite has as many turns as there are members, so that a client with round robin must succeed at each.
func (c caller) readAndWrite(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	for range c.app.Endpoints {
		resp, err := c.kv.Get(ctx, QuietKey)
		if err != nil {
			return fmt.Errorf("get: %w", err)
		}
		if len(resp.Kvs) == 0 || string(resp.Kvs[0].Value) != recovery.Value {
			return fmt.Errorf("get: member %x of cluster %x %s", resp.Header.MemberId, resp.Header.ClusterId, recovery.LacksValue)
		}
		if _, err := c.kv.Put(ctx, c.key(c.worker), ""); err != nil {
			return fmt.Errorf("put: %w", err)
		}
	}
	return nil
}

func (c caller) grant(ctx context.Context, ttl time.Duration) (clientv3.LeaseID, error) {
	resp, err := pb.NewLeaseClient(c.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(ttl / time.Second)}, waitForReady)
	if err != nil {
		return 0, fmt.Errorf("grant a lease: %w", err)
	}
	return clientv3.LeaseID(resp.ID), nil
}

// renewalsToPass is one on real processes, where each further renewal would add seconds to every scenario.
func (c caller) renewalsToPass() int {
	if isSimulated := c.app.dial != nil; isSimulated {
		return 2
	}
	return 1
}

// keepSession grants a lease, and waits until etcd has confirmed its renewals.
func (c caller) keepSession(ctx context.Context) error {
	ttl := min(c.app.Profile.TTL, recovery.Timeout/3) // The renewals of a longer lease would leave no time for another try.
	ctx, cancel := context.WithTimeout(ctx, c.timeout()+ttl/2)
	defer cancel()
	id, err := c.grant(ctx, ttl)
	if err != nil {
		return err
	}
	missing := c.renewalsToPass()
	err = c.renew(ctx, id, func() {
		if missing--; missing == 0 {
			cancel()
		}
	})
	switch {
	case missing <= 0:
		return nil
	case err != nil:
		return fmt.Errorf("renew its lease: %w", err)
	}
	return errors.New("its lease is granted, but not renewed")
}

// takeLocks names the locks after a new lease, so that an earlier try cannot be in the way.
func (c caller) takeLocks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	id, err := c.grant(ctx, recovery.Timeout)
	if err != nil {
		return err
	}
	for _, service := range lockServices {
		release, err := service.acquire(ctx, c.conn, c.key(fmt.Sprintf("%s-%x", service.name, id)), id)
		if err == nil {
			err = release(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", service.name, err)
		}
	}
	return nil
}
