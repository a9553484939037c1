package load

import (
	"context"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

// readBack follows each write with a call that one member would answer without asking the others.
func (s *stub) readBack() {
	a, worker := s.app, habit.StubRereader.Worker(s.number)
	reads := []struct {
		name string
		call func(context.Context, *Record) error
	}{
		{"serializable read", s.readLatest},
		{"serializable read at the revision", s.readAtRevision},
		{"new watch", s.beginWatch},
	}
	for n := 0; a.pause(a.stop, habitPace); n++ {
		turn := n % (len(reads) + 1)
		if turn == len(reads) {
			s.listOwnLease(worker)
			continue
		}
		back := Record{Worker: worker, What: habit.ReadBack, Key: s.key("reread"), Value: reads[turn].name}
		err := a.call(Record{Worker: worker, What: Put, Key: back.Key, Value: fmt.Sprint("reread ", n)}, func(ctx context.Context, r *Record) error {
			err := getOrPut(ctx, s.kv(), r)
			back.Expect = r.Rev
			return err
		})
		if err == nil {
			a.call(back, reads[turn].call)
		}
	}
}

func (s *stub) readLatest(ctx context.Context, r *Record) error {
	resp, err := pb.NewKVClient(s.conn).Range(ctx, &pb.RangeRequest{Key: []byte(r.Key), Serializable: true})
	r.Rev = resp.GetHeader().GetRevision()
	return err
}

func (s *stub) readAtRevision(ctx context.Context, r *Record) error {
	resp, err := pb.NewKVClient(s.conn).Range(ctx, &pb.RangeRequest{Key: []byte(r.Key), Serializable: true, Revision: r.Expect})
	for _, kv := range resp.GetKvs() {
		r.Rev = kv.ModRevision
	}
	return err
}

func (s *stub) beginWatch(ctx context.Context, r *Record) error {
	_, created, err := s.openWatch(ctx, watchRequests{create: &pb.WatchCreateRequest{Key: []byte(r.Key)}})
	r.Rev = created.GetHeader().GetRevision()
	return err
}

// listOwnLease records the number of the lease's entries in the list in place of a revision, because a grant has none.
func (s *stub) listOwnLease(worker string) {
	id, err := s.grant(worker)
	if err != nil {
		return
	}
	s.app.call(Record{Worker: worker, What: habit.ReadBack, Key: fmt.Sprintf("%x", id), Value: "lease list", Expect: 1}, func(ctx context.Context, r *Record) error {
		resp, err := pb.NewLeaseClient(s.conn).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
		if slices.ContainsFunc(resp.GetLeases(), func(l *pb.LeaseStatus) bool { return l.ID == int64(id) }) {
			r.Rev = 1
		}
		return err
	})
}
