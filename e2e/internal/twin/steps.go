package twin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// step is a part of a program. All that is random has been drawn before it is played, so both sides do the same.
// Its result must not depend on timing, even at etcd itself.
type step struct {
	name string
	play func(*side)
}

// stepKinds draw the steps in the middle of a program.
var stepKinds = []struct {
	weight int
	draw   func(dice, plan) step
}{
	{24, keyValueCall}, {10, otherCall}, {2, callWithoutAToken}, {1, pageRequest},
	{3, tightDeadline}, {1, cancelledRead}, {4, pipelinedWrites},
	{8, newWatches}, {2, endOfAWatch}, {2, progressRequest}, {1, newObserver}, {5, otherWriter}, {1, compaction},
	{4, renewals}, {1, expiringLease}, {7, lockTurn}, {3, shortPause},
}

const stepsPerProgram = 30

func drawSteps(d dice, p plan) []step {
	var drawers []func(dice, plan) step
	for _, kind := range stepKinds {
		drawers = append(drawers, slices.Repeat([]func(dice, plan) step{kind.draw}, kind.weight)...)
	}
	var steps []step
	for range stepsPerProgram {
		steps = append(steps, oneOf(d, drawers...)(d, p))
	}
	for _, long := range longPauses {
		if d.chance(long.probability) {
			steps = slices.Insert(steps, d.IntN(len(steps)), pause(long.length))
		}
	}
	if p.progressInterval == shortProgressInterval {
		steps = withProgressWaits(d, steps)
	}
	return slices.Concat([]step{{"log in, and grant the leases", (*side).begin}}, steps, []step{{"end all streams, and look at what is left", (*side).end}})
}

// longPauses cost CPU time, so a program has each at most once. The first outlasts most timers of the gateway, and the
// second all tokens.
var longPauses = []struct {
	probability float64
	length      time.Duration
}{{0.3, 25 * time.Second}, {0.2, tokenTTL + 45*time.Second}}

func pause(length time.Duration) step {
	return step{fmt.Sprint("pause for ", length), func(*side) { time.Sleep(length) }}
}

func shortPause(d dice, _ plan) step {
	return pause(oneOf(d, 15*time.Millisecond, 300*time.Millisecond, 3*time.Second))
}

func (r request) String() string { return r.method + " " + textOf(r.message) }

func keyValueCall(d dice, _ plan) step {
	r, timeout := d.keyValueRequest(), orZero(d, 0.5, 5*time.Second)
	return step{r.String(), func(s *side) { s.callWithin(timeout, r) }}
}

func otherCall(d dice, p plan) step {
	r := d.otherRequest(p.habits.API)
	return step{r.String(), func(s *side) {
		if r.method == pb.Auth_RoleAdd_FullMethodName {
			s.awaitQuietStreams() // It outdates every JWT, and so must not race with a client that watches again.
		}
		s.call(r)
	}}
}

func callWithoutAToken(d dice, p plan) step {
	r, token := oneOf(d, d.keyValueRequest(), d.otherRequest(p.habits.API)), oneOf(d, "", "", "made-up", "made.1")
	return step{fmt.Sprintf("with the token %q: %v", token, r), func(s *side) {
		_, o := s.attempt(s.withToken(token), s.conn, r)
		o.lacksToken = token == "" && p.tokens != noPasswords
		s.record(o)
	}}
}

func pageRequest(d dice, p plan) step {
	if p.habits.API != wire.JSON {
		return keyValueCall(d, p)
	}
	path := oneOf(d, "/version", "/health", "/v3/kv/range", "/v2/keys/a")
	return step{"GET " + path, func(s *side) { s.getPage(path) }}
}

// tightDeadline leaves a call on an open connection little more time than it takes at a member.
func tightDeadline(d dice, p plan) step {
	timeout := p.rtt*3/2 + 4*p.lag + 15*time.Millisecond
	if p.habits.Connections == wire.ConnectionPerCall || p.habits.Usage.Login == wire.LoginPerCall {
		return keyValueCall(d, p)
	}
	r := oneOf(d,
		request{pb.KV_Put_FullMethodName, &pb.PutRequest{Key: d.key()}},
		request{pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: d.key(), CountOnly: true}})
	rest := oneOf(d, 0, 50*time.Millisecond)
	return step{fmt.Sprintf("within %v, after a rest of %v: %v", timeout, rest, r), func(s *side) {
		s.openConnections()
		time.Sleep(rest)
		s.callWithin(timeout, r)
	}}
}

func cancelledRead(d dice, _ plan) step {
	r, after := request{pb.KV_Range_FullMethodName, d.rangeRequest()}, time.Duration(d.IntN(3000))*time.Microsecond
	return step{fmt.Sprintf("cancel after %v: %v", after, r), func(s *side) {
		ctx, cancel := context.WithTimeout(s.withToken(s.token), after)
		defer cancel()
		s.attempt(ctx, s.conn, r) // Whether it is answered in time is a matter of chance. What counts is the next call.
	}}
}

// pipelinedWrites sends Puts without waiting for their responses, as a program with an event loop does. On one
// connection, etcd applies them in their order. Otherwise the Puts are equal, and the order of the responses is left out.
func pipelinedWrites(d dice, p plan) step {
	key, count, gap := d.key(), oneOf(d, 2, 5, 40), oneOf(d, 0, 100*time.Microsecond, time.Millisecond, 4*time.Millisecond)
	hasOrder := gap > 0 && p.habits.Version == wire.HTTP2 && p.habits.Connections == wire.OneConnection
	rest := oneOf(d, 0, 50*time.Millisecond)
	return step{fmt.Sprintf("%d Puts of %q, %v apart, after a rest of %v", count, key, gap, rest), func(s *side) {
		s.openConnections()
		time.Sleep(rest)
		results := make([]observation, count)
		var calls sync.WaitGroup
		for i := range results {
			put := &pb.PutRequest{Key: key}
			if hasOrder {
				put.Value = fmt.Append(nil, i)
			}
			calls.Go(func() {
				_, results[i] = s.attempt(s.withToken(s.token), s.conn, request{pb.KV_Put_FullMethodName, put})
			})
			time.Sleep(gap)
		}
		if calls.Wait(); !hasOrder {
			slices.SortStableFunc(results, func(a, b observation) int { return strings.Compare(a.text, b.text) })
		}
		s.record(results...)
	}}
}

// newWatches creates watches without waiting in between. Their start revisions are relative to the current one.
func newWatches(d dice, _ plan) step {
	var watches []watchPlan
	for range oneOf(d, 1, 1, 1, 2, maxWatchesPerStep) {
		watches = append(watches, d.watchPlan())
	}
	return watchStep(watches)
}

func (d dice) watchPlan() watchPlan {
	return watchPlan{
		request: d.watchRequest(), hasStart: d.chance(0.4), start: oneOf[int64](d, 1, 1, 0, -3, -1000, 3),
		readerPause: orZero(d, 0.1, 2*time.Second),
	}
}

func watchStep(watches []watchPlan) step {
	return step{fmt.Sprint("watch ", watches), func(s *side) { s.watch(watches) }}
}

func endOfAWatch(d dice, _ plan) step {
	which := d.IntN(100)
	return step{"end a watch", func(s *side) { s.endWatch(which) }}
}

func progressRequest(d dice, _ plan) step {
	which := d.IntN(100)
	return step{"request progress", func(s *side) { s.requestProgress(which) }}
}

func newObserver(d dice, _ plan) step {
	name := oneOf(d, lockNames...)
	return step{"observe the election " + name, func(s *side) { s.observe(name) }}
}

// otherWriter is another client, which writes at the leader.
func otherWriter(d dice, _ plan) step {
	count, gap := oneOf(d, 1, 10, 10, 100), oneOf(d, 2*time.Millisecond, 20*time.Millisecond)
	value := strings.Repeat("x", oneOf(d, 1, 1, 1000, 20<<10))
	return step{fmt.Sprintf("another client makes %d changes of %d bytes, %v apart", count, len(value), gap), func(s *side) {
		ticks := time.NewTicker(gap)
		defer ticks.Stop()
		for i := range count {
			ops := []clientv3.Op{clientv3.OpPut(keys[i%len(keys)], value)}
			if i%5 == 4 {
				ops = append(ops, clientv3.OpDelete("a/other"))
			} else if i%5 == 2 {
				ops = append(ops, clientv3.OpPut("a/other", ""))
			}
			_, err := s.admin.Txn(s.ctx).Then(ops...).Commit()
			s.must(err)
			<-ticks.C
		}
		s.awaitFollowers()
	}}
}

func compaction(d dice, _ plan) step {
	back, isPhysical := oneOf[int64](d, 0, 0, 3, -5), d.chance(0.5)
	return step{fmt.Sprintf("compact %d revisions back", back), func(s *side) {
		s.awaitQuietStreams()
		s.call(request{pb.KV_Compact_FullMethodName, &pb.CompactionRequest{Revision: s.revision() - back, Physical: isPhysical}})
		time.Sleep(quietTime) // Each member compacts in the background.
	}}
}

func renewals(d dice, _ plan) step {
	var ids []int64
	for range oneOf(d, 1, 1, 3) {
		ids = append(ids, d.lease())
	}
	return step{fmt.Sprint("renew the leases ", ids), func(s *side) { s.renew(ids) }}
}

// expiringLease lets etcd choose the ID. That differs between the sides, so no later step may see the lease.
func expiringLease(dice, plan) step {
	const ttl = 2
	return step{"grant a short lease, and let it expire", func(s *side) {
		s.call(request{pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{TTL: ttl}})
		time.Sleep(2 * ttl * time.Second)
	}}
}

// lockNames serve for elections too. The second is outside the permissions of [limitedUser].
var lockNames = []string{"a/lock", "a/lock", "b/lock"}

// turn is one Lock or Campaign, with what follows it.
type turn struct {
	Name       string
	Lease      int64
	IsElection bool
	RivalHolds time.Duration // Another client has the lock for so long.
	Timeout    time.Duration
	Repeats    bool // The holder calls again.
}

func lockTurn(d dice, _ plan) step {
	const ms = time.Millisecond
	t := turn{
		Name: oneOf(d, lockNames...), Lease: d.lease(), IsElection: d.chance(0.5),
		RivalHolds: oneOf(d, 0, 0, 500*ms, 2000*ms), Timeout: oneOf(d, 0, 0, 1000*ms), Repeats: d.chance(0.015),
	}
	return step{fmt.Sprintf("take a turn: %+v", t), t.play}
}

func (t turn) play(s *side) {
	defer t.recordQueue(s)
	if t.RivalHolds > 0 {
		rival := t.Name + "/rival"
		_, err := s.admin.Put(s.ctx, rival, "")
		s.must(err)
		var holding sync.WaitGroup
		defer holding.Wait()
		holding.Go(func() {
			time.Sleep(t.RivalHolds)
			_, err := s.admin.Delete(s.ctx, rival)
			s.must(err)
		})
	}
	if t.IsElection {
		t.campaign(s)
	} else {
		t.lock(s)
	}
}

func (t turn) acquire(s *side, r request) response {
	held := s.callWithin(t.Timeout, r)
	if held != nil && t.Repeats {
		s.call(r)
		s.transcript[len(s.transcript)-1].isRepetition = true
	}
	return held
}

func (t turn) recordQueue(s *side) {
	s.awaitObservers()
	s.awaitFollowers()
	queue, err := s.admin.Get(s.ctx, t.Name+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	s.must(err)
	s.record(observation{subject: lockQueue, text: fmt.Sprint(queue.Count, " keys")})
}

func (t turn) lock(s *side) {
	held := t.acquire(s, request{v3lockpb.Lock_Lock_FullMethodName, &v3lockpb.LockRequest{Name: []byte(t.Name), Lease: t.Lease}})
	if held, ok := held.(*v3lockpb.LockResponse); ok {
		s.awaitObservers()
		s.call(request{v3lockpb.Lock_Unlock_FullMethodName, &v3lockpb.UnlockRequest{Key: held.GetKey()}})
	}
}

func (t turn) campaign(s *side) {
	name := []byte(t.Name)
	won := t.acquire(s, request{v3electionpb.Election_Campaign_FullMethodName, &v3electionpb.CampaignRequest{Name: name, Lease: t.Lease, Value: []byte("first")}})
	if won, ok := won.(*v3electionpb.CampaignResponse); ok {
		s.awaitObservers()
		s.call(request{v3electionpb.Election_Proclaim_FullMethodName, &v3electionpb.ProclaimRequest{Leader: won.GetLeader(), Value: []byte("second")}})
		s.call(request{v3electionpb.Election_Leader_FullMethodName, &v3electionpb.LeaderRequest{Name: name}})
		s.awaitObservers()
		s.call(request{v3electionpb.Election_Resign_FullMethodName, &v3electionpb.ResignRequest{Leader: won.GetLeader()}})
	}
}
