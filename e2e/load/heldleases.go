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
	lease    clientv3.Lease
	renewing sync.WaitGroup
}

// startLeaseHolder returns when all of [habit.HeldLeases] have been granted. The leases of [habit.Latecomers] join their
// stream. Those show a backlog of renewals first, because clientv3 waits only 5 s for the first renewal of a lease.
func (a *app) startLeaseHolder(workers *sync.WaitGroup) {
	h := &leaseHolder{app: a, lease: clientv3.NewLease(a.cli)}
	var grants errgroup.Group
	grants.SetLimit(concurrentGrants)
	for range a.Habits.Leases.Count {
		grants.Go(func() error { return h.add(habit.LeaseHolder) })
	}
	_ = grants.Wait() // The failures are in the records.
	workers.Go(h.holdToTheEnd)
}

// add has a lease granted, and renews it until the workload ends.
func (h *leaseHolder) add(kind habit.Kind) error {
	var id clientv3.LeaseID
	err := h.call(Record{Worker: kind.Worker(0), What: Granted}, func(ctx context.Context, r *Record) error {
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
	h.renewing.Go(func() { h.recordLoss(kind, id, renewals) })
	return nil
}

func (h *leaseHolder) recordLoss(kind habit.Kind, id clientv3.LeaseID, renewals <-chan *clientv3.LeaseKeepAliveResponse) {
	lost := Record{Worker: kind.Worker(0), What: Lost, Key: habit.NeverRenewed, Value: fmt.Sprintf("%x", id)}
	for range renewals {
		lost.Key = ""
	}
	if h.stop.Err() == nil {
		h.out.add(lost)
	}
}

func (h *leaseHolder) holdToTheEnd() {
	for h.Habits.Latecomers.Leases && h.pause(h.stop, untilMultiple(latecomerInterval)) {
		_ = h.add(habit.LateLease) // A failure is in the records.
	}
	<-h.stop.Done()
	h.renewing.Wait()
	h.lease.Close()
}
