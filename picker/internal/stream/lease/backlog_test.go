package lease

import (
	"math/rand/v2"
	"testing"
	"time"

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
		random := rand.New(rand.NewPCG(seed, 0))
		b := newBacklog(seed%2 == 0)
		var unread []int64
		for step := 0; step < 300 || len(unread) > 0; step++ {
			switch action := random.IntN(3); {
			case action == 0 && step < 300:
				unread = append(unread, random.Int64N(5))
				b.add(time.Time{}, &pb.LeaseKeepAliveRequest{ID: unread[len(unread)-1]})
			case action == 1 && len(b.pending) > 0:
				b.answer(time.Time{}, &pb.LeaseKeepAliveResponse{ID: b.pendingFrom(0).request.ID}, 0)
			default:
				if r := new(pb.LeaseKeepAliveResponse); b.takeResponse(time.Time{}, r) {
					if r.ID != unread[0] {
						t.Fatalf("seed %d: the response is for lease %d, want %d", seed, r.ID, unread[0])
					}
					unread = unread[1:]
				}
			}
			if b.merges() && len(b.pending) > 5 {
				t.Fatalf("seed %d: %d renewals of 5 leases are pending", seed, len(b.pending))
			}
		}
		if len(b.requests)+len(b.pending)+len(b.pendingByLease) > 0 {
			t.Fatalf("seed %d: the backlog is not empty: %+v", seed, b)
		}
	}
}

func TestBacklogIsBounded(t *testing.T) {
	const requests = 2 * maxMergedBacklog
	for name, tt := range map[string]struct {
		merges               bool
		leases               int
		taken, pending, owed int
	}{
		"no merging":                {false, 1, maxBacklog, maxBacklog, maxBacklog},
		"a long stall":              {true, 1000, requests, 1000, maxBacklog},
		"the same with many leases": {true, 10_000, requests, 10_000, 10_000},
		"too many leases":           {true, requests, maxMergedBacklog, maxMergedBacklog, maxMergedBacklog},
	} {
		b, taken := newBacklog(tt.merges), 0
		for ; !b.isFull() && taken < requests; taken++ {
			b.add(time.Time{}, &pb.LeaseKeepAliveRequest{ID: int64(taken % tt.leases)})
		}
		if taken != tt.taken || len(b.pending) != tt.pending || len(b.requests) != tt.owed {
			t.Errorf("%s: it takes %d requests, with %d renewals and %d responses; want %+v", name, taken, len(b.pending), len(b.requests), tt)
		}
	}
}

// The copy of lease 1's response waits until lease 2 has its own.
func TestCopyOfAResponsePromisesOnlyTheRestOfTheTTL(t *testing.T) {
	for _, tt := range []struct {
		ttl, want int64
		wait      time.Duration
	}{{60, 60, 400 * time.Millisecond}, {60, 49, 11 * time.Second}, {5, 1, 11 * time.Second}, {0, 0, 11 * time.Second}} {
		b, now := newBacklog(true), time.Now()
		for _, lease := range []int64{1, 2, 1} {
			b.add(now, &pb.LeaseKeepAliveRequest{ID: lease})
		}
		var first, second, copied pb.LeaseKeepAliveResponse
		b.answer(now, &pb.LeaseKeepAliveResponse{ID: 1, TTL: tt.ttl}, 0)
		b.takeResponse(now, &first)
		now = now.Add(tt.wait)
		b.answer(now, &pb.LeaseKeepAliveResponse{ID: 2, TTL: tt.ttl}, 0)
		b.takeResponse(now, &second)
		if !b.takeResponse(now, &copied) || first.TTL != tt.ttl || second.TTL != tt.ttl || copied.TTL != tt.want {
			t.Errorf("%+v: the TTLs are %d, %d and %d", tt, first.TTL, second.TTL, copied.TTL)
		}
	}
}
