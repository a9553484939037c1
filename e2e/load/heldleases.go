package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// concurrentGrants lets etcd commit the grants in batches.
const concurrentGrants = 200

// leaseHolder renews leases on a stream of its own, and records only their grant and their loss.
type leaseHolder struct {
	*app
	worker   string
	lease    clientv3.Lease
	renewing sync.WaitGroup
}

func (a *app) newLeaseHolder(kind habit.Kind) *leaseHolder {
	return &leaseHolder{app: a, worker: kind.Worker(0), lease: clientv3.NewLease(a.cli)}
}

// startHeldLeases returns when all of [habit.HeldLeases] have been granted.
func (a *app) startHeldLeases(workers *sync.WaitGroup) {
	holder := a.newLeaseHolder(habit.LeaseHolder)
	var grants errgroup.Group
	grants.SetLimit(concurrentGrants)
	for range a.Habits.Leases.Count {
		grants.Go(holder.add)
	}
	_ = grants.Wait() // The failures are in the records.
	workers.Go(holder.holdToTheEnd)
}

// add has a lease granted, and renews it until the workload ends.
func (h *leaseHolder) add() error {
	var id clientv3.LeaseID
	err := h.call(Record{Worker: h.worker, What: Granted}, func(ctx context.Context, r *Record) error {
		grant, err := h.lease.Grant(ctx, int64(h.Habits.Leases.TTL/time.Second))
		if err == nil {
			id = grant.ID
			r.Value = fmt.Sprintf("%x", id)
		}
		return err
	})
	if err != nil {
		return err
	}
	renewals, err := h.lease.KeepAlive(h.stop, id)
	if err != nil {
		return err
	}
	h.renewing.Go(func() { h.recordLoss(id, renewals) })
	return nil
}

func (h *leaseHolder) recordLoss(id clientv3.LeaseID, renewals <-chan *clientv3.LeaseKeepAliveResponse) {
	lost := Record{Worker: h.worker, What: Lost, Key: habit.NeverRenewed, Value: fmt.Sprintf("%x", id)}
	for range renewals {
		lost.Key = ""
	}
	if h.stop.Err() == nil {
		h.out.add(lost)
	}
}

func (h *leaseHolder) holdToTheEnd() {
	<-h.stop.Done()
	h.renewing.Wait()
	h.lease.Close()
}
