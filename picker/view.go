package picker

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/endpointsharding"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/prober"
)

// candidate is a member as the next calls see it.
type candidate struct {
	*member
	prober.Member
	picker balancer.Picker // nil: it has no connection
}

// candidates joins members, what the prober says of them, and their connections.
func candidates(now time.Time, t topology, children []endpointsharding.ChildState) []candidate {
	all := make([]candidate, len(t.members))
	for i, m := range t.members {
		all[i] = candidate{member: m, Member: t.health(m)}
		for _, c := range children {
			if c.Endpoint.Addresses[0].Attributes.Value(memberKey{}) != m {
				continue
			}
			switch c.State.ConnectivityState {
			case connectivity.Ready:
				all[i].picker, m.tried = c.State.Picker, true
				m.answered(now)
			case connectivity.TransientFailure:
				m.tried = true
			}
		}
		if all[i].picker != nil {
			m.lost = time.Time{}
		} else if m.lost.IsZero() {
			m.lost = now
		}
	}
	return all
}

// view decides who gets a call. It never changes.
type view struct {
	made     time.Time
	lasts    time.Duration // then there has to be another one
	snapshot *prober.Snapshot
	calls    []candidate     // who gets what is not among the following
	leader   int             // its place in calls; -1: none. It gets linearizable reads, see leaderIsQuick
	near     []candidate     // who gets watches and serializable reads
	writes   []candidate     // who gets writes; none: they wait
	starting bool            // streams wait until there is a choice of members
	rest     balancer.Picker // where nobody has a connection
}

const (
	// election is how long writes wait for the next leader. Longer elections are rare, and all members may just be slow.
	election = 3 * time.Second
	// doubt is how long they wait for a leader that has missed a check, or whose connection is gone.
	doubt = time.Second
	// first is how long the first streams wait for members that are still being connected, or all would be with the
	// quickest one and stay there; and the first writes for the first round, which tells who is cut off.
	first = 200 * time.Millisecond
	// crowdedAt is with how many of our reads in flight the leader gets no more than its share.
	crowdedAt = 64
	// sample: one read of so many may go to any member, to know how quick the others are.
	sample = 128
	// window is how much longer than to the nearest member the way to another one may be that counts as near too.
	window = 5 * time.Millisecond
)

func newView(now time.Time, s *prober.Snapshot, all []candidate, rest balancer.Picker) *view {
	ready := slices.DeleteFunc(slices.Clone(all), func(s candidate) bool { return s.picker == nil })
	v := &view{made: now, lasts: calm, snapshot: s, rest: rest, calls: ready}
	for _, avoided := range [][]prober.State{{prober.Excluded}, {prober.Excluded, prober.Unhealthy, prober.Suspect}} {
		left := slices.DeleteFunc(slices.Clone(ready), func(s candidate) bool { return slices.Contains(avoided, s.State) })
		if len(left) > 0 {
			v.calls = left
		}
	}
	v.near, v.writes, v.leader = v.calls, v.writers(all), slices.IndexFunc(v.calls, leads)
	v.starting = slices.ContainsFunc(all, func(s candidate) bool { return !s.tried && v.before(s.lost.Add(first)) })
	return v
}

func leads(s candidate) bool { return s.Leads }

// before reports whether a moment is still to come. The view lasts no longer.
func (v *view) before(t time.Time) bool {
	left := t.Sub(v.made)
	if left > 0 {
		v.lasts = min(v.lasts, left)
	}
	return left > 0
}

// nearest are those of some members to which the way is short.
func nearest(some []candidate) []candidate {
	if len(some) == 0 {
		return nil
	}
	first := slices.MinFunc(some, func(a, b candidate) int { return cmp.Compare(a.away, b.away) })
	return slices.DeleteFunc(slices.Clone(some), func(s candidate) bool { return s.away > first.away+window })
}

// writers says who gets writes; nobody: they wait. A follower forwards them to the leader: if the leader is lost, nobody
// answers, and if the follower is cut off, they arrive when the network is whole again, over newer data. So they go to
// the leader, wait while it may be lost, and take another way where others have a quorum without it, or we do not reach it.
func (v *view) writers(all []candidate) []candidate {
	patience := election
	if v.snapshot.Leader.ID == 0 {
		patience = first // nobody says who leads
	}
	if v.before(v.snapshot.Lost.Add(patience)) {
		return nil
	}
	reached := func(s candidate) bool { return s.Leads && s.picker != nil }
	i := max(slices.IndexFunc(all, leads), slices.IndexFunc(all, reached)) // it can be two endpoints
	if i < 0 {
		return v.calls
	}
	leader := all[i]
	switch {
	case leader.State == prober.Unhealthy || leader.State == prober.Excluded:
		return v.calls
	case leader.State == prober.Suspect && v.before(leader.Since.Add(doubt)) || v.before(leader.lost.Add(doubt)):
		return nil
	case leader.picker != nil && (leader.State != prober.Suspect || !v.snapshot.Lost.IsZero()): // without a quorum states stand still
		return []candidate{leader}
	}
	return v.calls
}

// Pick implements balancer.Picker.
func (v *view) Pick(info balancer.PickInfo) (balancer.PickResult, error) {
	c, _ := info.Ctx.Value(callKey{}).(*call)
	if c == nil {
		c = &call{} // of somebody who does without our interceptors
	}
	if c.kind == question {
		c.snapshot = v.snapshot
		return balancer.PickResult{}, status.Error(codes.Unavailable, "answered here")
	}
	if len(v.calls) == 0 {
		return v.rest.Pick(info)
	}
	s := v.choose(c)
	if s == nil {
		return balancer.PickResult{}, balancer.ErrNoSubConnAvailable
	}
	result, err := s.picker.Pick(info)
	if err == nil && c.done != nil {
		s.begins(c, v.made)
		result.Done = c.done // pickfirst has none
	}
	return result, err
}

// choose returns nil if the call has to wait.
func (v *view) choose(c *call) *candidate {
	to := v.calls
	switch {
	case c.kind == write:
		to = v.writes
	case c.kind == watch || c.local:
		to = v.near
	}
	stream := c.kind == watch || c.kind == keepalive
	if len(to) == 0 || stream && v.starting {
		return nil
	}
	if c.kind == read && !c.local && rand.N(sample) != 0 && v.leaderIsQuick() {
		return &v.calls[v.leader]
	}
	turn := rand.N(len(to))
	best := &to[turn]
	if !stream {
		return best
	}
	for i := range to {
		if s := &to[(turn+i)%len(to)]; s.count(watch, keepalive) < best.count(watch, keepalive) {
			best = s
		}
	}
	return best
}

// leaderIsQuick says whether linearizable reads go to the leader, whom followers have to ask anyway. It may have too
// much to do: then it has many reads of ours in flight, or another member has lately needed a quarter less time.
func (v *view) leaderIsQuick() bool {
	if v.leader < 0 || v.calls[v.leader].count(read) >= crowdedAt {
		return false
	}
	usual := v.calls[v.leader].usual.Load()
	for i := range v.calls {
		if v.calls[i].usual.Load() < usual*3/4 {
			return false
		}
	}
	return true
}

const snapshotMethod = "/quorumwise/Snapshot"

// Snapshot asks the policy of a client connection what it knows of the members; nil: there is none.
func Snapshot(ctx context.Context, conn grpc.ClientConnInterface) *prober.Snapshot {
	c := &call{Context: ctx, kind: question}
	_ = conn.Invoke(c, snapshotMethod, nil, nil)
	return c.snapshot
}
