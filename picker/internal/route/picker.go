package route

import (
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/prober"
)

const (
	// crowdedAt is the number of our reads in flight at which the leader gets only its share.
	crowdedAt = 64
	// One point read in sampleEvery may go to any member, to keep the latency estimates current.
	sampleEvery = 128
	// barrierLifetime is how long an answered barrier read vouches for its member: one round of checks.
	barrierLifetime = 250 * time.Millisecond
)

// Pick returns these to our own code. gRPC ends the call without sending anything.
var (
	errAnswered     = status.Error(codes.Unavailable, "quorumwise: answered by the policy")
	errNeedsBarrier = status.Error(codes.Unavailable, "quorumwise: the write was not sent, because no member is known to have a quorum")
)

// picker assigns calls to members by one set of routes.
type picker struct {
	routes
	created  time.Time
	snapshot *prober.Snapshot
	child    balancer.Picker // reports connection errors while no member is connected
	turns    *turns
}

// Pick implements balancer.Picker. It does not allocate.
func (p *picker) Pick(info balancer.PickInfo) (balancer.PickResult, error) {
	c, tracked := info.Ctx.Value(callKey{}).(*call)
	var r request // Without our interceptors, every call is of kind other.
	var attempt int
	if tracked {
		r, attempt = c.request, c.attempt
	}
	if r.kind == query {
		c.snapshot.Store(p.snapshot)
		c.end(nil) // An interceptor that retries stops here.
		return balancer.PickResult{}, errAnswered
	}
	if len(p.calls) == 0 {
		return p.child.Pick(info)
	}
	now := time.Now()
	chosen, err := p.chooseStreamMember(info)
	if chosen == nil && err == nil {
		chosen, err = p.choose(now, r, attempt)
	}
	if err != nil {
		return balancer.PickResult{}, err
	}
	result, err := chosen.picker.Pick(info)
	if err == nil && tracked {
		result.Done = chosen.conn.track(c, placement{started: now, routed: p.created, choices: len(p.local), atLeader: chosen.health.Leads})
	}
	return result, err
}

func (p *picker) choose(now time.Time, r request, attempt int) (*candidate, error) {
	among := p.calls
	if r.kind == watch || r.serializable {
		among = p.local
	}
	switch {
	case r.mutates():
		return p.chooseForWrite(now)
	case r.kind == handover && len(p.leaders) > 0:
		return &p.leaders[0], nil
	case r.kind == barrier && p.needsBarrier:
		return &p.writes[attempt%len(p.writes)], nil
	case p.starting && (r.reopened() || r.kind == login):
		return nil, balancer.ErrNoSubConnAvailable
	case r.reopened():
		return fewestStreams(among), nil
	case r.kind == login:
		return inTurn(among, p.turns.logins.Add(1)), nil
	case r.ranged, r.kind == download:
		return inTurn(among, p.turns.ranged.Add(1)), nil
	case r.isPointRead() && p.leaderIsQuick():
		if rand.N(sampleEvery) == 0 {
			break
		}
		return &p.calls[p.leader], nil
	case r.kind == read:
		return inTurn(among, p.turns.nextRead(now)), nil
	}
	return inTurn(among, p.turns.rest.Add(1)), nil
}

func (p *picker) chooseForWrite(now time.Time) (*candidate, error) {
	// A leader that still commits keeps the writes. Holding them would add to its latency, and raft
	// silently drops forwarded writes while a slow leader is being replaced.
	for i := range p.leaders {
		if c := &p.leaders[i]; c.health.State != prober.Excluded && c.conn.commitsSlowly(now) {
			return c, nil
		}
	}
	if len(p.writes) == 0 {
		return nil, balancer.ErrNoSubConnAvailable
	}
	if !p.needsBarrier {
		return inTurn(p.writes, p.turns.writes.Add(1)), nil
	}
	for i := range p.writes {
		if passed := p.writes[i].conn.barrierPassed.Load(); passed != nil && now.Sub(*passed) < barrierLifetime {
			return &p.writes[i], nil
		}
	}
	return nil, errNeedsBarrier
}

func inTurn(among []candidate, turn uint32) *candidate { return &among[turn%uint32(len(among))] }

// fewestStreams breaks ties at random.
func fewestStreams(among []candidate) *candidate {
	first := rand.N(len(among))
	best := &among[first]
	for i := range among {
		if c := &among[(first+i)%len(among)]; c.conn.count(watch, keepalive) < best.conn.count(watch, keepalive) {
			best = c
		}
	}
	return best
}

// leaderIsQuick reports whether point reads go to the leader, which a follower would have to ask
// anyway. They do unless it is crowded or another member has lately been a quarter faster.
func (p *picker) leaderIsQuick() bool {
	if p.leader < 0 || p.calls[p.leader].conn.count(read) >= crowdedAt {
		return false
	}
	latency := p.calls[p.leader].conn.readLatency.Load()
	for i := range p.calls {
		if p.calls[i].conn.readLatency.Load() < latency*3/4 {
			return false
		}
	}
	return true
}

// chooseStreamMember routes a version check. It returns nil and no error for any other call.
func (p *picker) chooseStreamMember(info balancer.PickInfo) (*candidate, error) {
	if info.FullMethodName != pb.Maintenance_Status_FullMethodName {
		return nil, nil
	}
	m, _ := info.Ctx.Value(sameMemberKey{}).(*Conn)
	if m == nil {
		return nil, nil
	}
	for i := range p.calls {
		if p.calls[i].conn == m {
			return &p.calls[i], nil
		}
	}
	return nil, balancer.ErrNoSubConnAvailable
}
