package lease

import (
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestRepetitionsAreMergedOnlyWhileTheirRenewalIsPending(t *testing.T) {
	withStream(t, keepAliveLoop, func(f *fixture) {
		replacement := f.startRace(1, 2, 1, 2, 3)
		f.expectSent(f.first, 1, 2, 3)
		replacement.answer(1)
		f.renew(1, 2)
		f.expectSent(replacement, 1, 2, 3, 1)
		replacement.answer(2, 3, 1)
		f.expectAnswers(1, 2, 1, 2, 3, 1, 2)
	})
}

func TestEveryRequestGetsOneResponseInOrder(t *testing.T) {
	for seed := range uint64(200) {
		random, merges := rand.New(rand.NewPCG(seed, 0)), seed%2 == 0
		b := newBacklog(merges)
		var unread []int64
		for step := 0; step < 300 || len(unread) > 0; step++ {
			switch action := random.IntN(3); {
			case action == 0 && step < 300:
				unread = append(unread, random.Int64N(5))
				b.add(&pb.LeaseKeepAliveRequest{ID: unread[len(unread)-1]})
			case action == 1 && len(b.pending) > 0:
				b.answer(&pb.LeaseKeepAliveResponse{ID: b.pendingFrom(0).request.ID})
			default:
				if r := b.takeResponse(); r != nil {
					if r.ID != unread[0] {
						t.Fatalf("seed %d: the response is for lease %d, want %d", seed, r.ID, unread[0])
					}
					unread = unread[1:]
				}
			}
			if merges && len(b.pending) > 5 {
				t.Fatalf("seed %d: %d renewals of 5 leases are pending", seed, len(b.pending))
			}
		}
		if len(b.requests)+len(b.pending)+len(b.pendingByLease) > 0 {
			t.Fatalf("seed %d: the backlog is not empty: %+v", seed, b)
		}
	}
}

func TestBacklogIsBounded(t *testing.T) {
	for name, tt := range map[string]struct {
		merges bool
		leases int64
		want   int64
	}{
		"no merging":   {false, 1, maxRenewals},
		"many leases":  {true, 2 * maxMergedRenewals, maxMergedRenewals},
		"a long stall": {true, 10_000, maxRequests},
	} {
		b, request := newBacklog(tt.merges), &pb.LeaseKeepAliveRequest{}
		var added int64
		for ; !b.isFull() && added <= maxRequests; added++ {
			request.ID = added % tt.leases
			b.add(request)
		}
		if added != tt.want {
			t.Errorf("%s: it takes %d requests, want %d", name, added, tt.want)
		}
	}
}
