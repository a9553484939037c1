package route

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// turns holds a policy's round-robin positions. Costly requests have their own, so that no
// pattern of cheap calls in between can keep them on one member.
type turns struct {
	pointReads, ranged, logins, writes, rest atomic.Uint32
}

// shared is what outlasts the routes of one [group]. It implements [inflight.Policy].
type shared struct {
	*common
	latest atomic.Pointer[routes]
}

// common is what all groups of a policy have in common, so that no call can tell which of them it is in.
type common struct {
	turns     turns
	order     writeOrder
	newest    inflight.Newest
	highWater inflight.HighWater
	incidents atomic.Pointer[incident.Log]
	leases    *leaselog.Monitor

	closingWrites inflight.ClosingWrites

	// placing is held from the choice of a member for a lasting stream until the stream counts there. Streams that are
	// opened at the same time would otherwise take the spare ones.
	placing sync.Mutex
	// wake has gRPC pick the waiting calls again, see [Loop.WakeCalls].
	wake func()
}

// newCommon starts the turns at random, so that the first calls of many clients spread too.
func newCommon() *common {
	c := &common{}
	c.leases = leaselog.NewMonitor(c.incidents.Load)
	t := &c.turns
	for _, turn := range []*atomic.Uint32{&t.pointReads, &t.ranged, &t.logins, &t.writes, &t.rest} {
		turn.Store(rand.Uint32())
	}
	return c
}

// Newest implements [inflight.Policy].
func (s *shared) Newest() *inflight.Newest { return &s.newest }

// HighWater implements [inflight.Policy].
func (s *shared) HighWater() *inflight.HighWater { return &s.highWater }

// HasUntried implements [inflight.Policy].
func (s *shared) HasUntried(r rpc.Request, refusers inflight.Refusers) bool {
	return s.latest.Load().untried(r, refusers) != nil
}

// HasLaterTerm implements [inflight.Policy].
func (s *shared) HasLaterTerm(header *pb.ResponseHeader, sender *inflight.Conn, refusers inflight.Refusers) bool {
	later := s.latest.Load().memberInLaterTerm(header, s.newest.Load())
	return later != nil && later != sender && !slices.Contains(refusers, later)
}

// SeesOutage implements [inflight.Policy].
func (s *shared) SeesOutage() bool { return leaderMayBeLost(s.latest.Load().snapshot) }

// SeesQuorumAtInterval implements [inflight.Policy].
func (s *shared) SeesQuorumAtInterval() bool {
	r := s.latest.Load()
	return r.hasCheckInterval && r.snapshot.Lost.IsZero()
}

// RenewalLeader implements [inflight.Policy].
func (s *shared) RenewalLeader(conn *inflight.Conn, overloadsFollower bool) (term uint64, isAtConn bool) {
	return s.latest.Load().renewalLeader(conn, overloadsFollower)
}

// NoteRoom implements [inflight.Policy].
func (s *shared) NoteRoom() { s.wake() }

// RunningSince implements [inflight.Policy].
func (s *shared) RunningSince() *time.Time { return runningSince(s.latest.Load().all) }

// ClosingWrites implements [inflight.Policy].
func (s *shared) ClosingWrites() *inflight.ClosingWrites { return &s.closingWrites }

// ElectedSince implements [inflight.Policy].
func (s *shared) ElectedSince(t time.Time) bool { return s.latest.Load().leadership.electedSince(t) }

// Incidents implements [inflight.Policy].
func (s *shared) Incidents() *incident.Log { return s.incidents.Load() }

// Leases implements [inflight.Policy].
func (s *shared) Leases() *leaselog.Monitor { return s.leases }
