package twin

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// This file draws an incident: a fault that the direct client does not notice, and that the gateway therefore has to hide.
// Some habits matter only then. An incident is the last step of a program, because the other steps allow no time for a failover.

type incident struct {
	step
	suits       func(plan) bool
	probability float64 // Among the plans that it suits, and that have drawn no earlier incident.
	etcdFlags   []string
}

var incidents = []incident{
	{
		step:  step{"the gateway loses its last member during many changes", (*side).catchUpElsewhere},
		suits: plan.canExceedFrameBudget, probability: 0.4,
	},
	{
		step:  step{"a follower misses an election, and catches up by snapshot", (*side).readAfterSnapshot},
		suits: func(p plan) bool { return p.habits.Usage.ChecksTerm }, probability: 0.4,
		etcdFlags: []string{"--snapshot-catchup-entries=10"},
	},
	{
		step:  step{"followers stall while calls wait for a lock with an expired token", (*side).waitThroughStalls},
		suits: func(p plan) bool { return p.tokens == jwt && p.habits.Usage.Login == wire.LoginAfterRefusal }, probability: 0.38,
	},
	{
		step:  step{"a follower forgets the token, and then observers begin", (*side).observeAfterRestart},
		suits: func(p plan) bool { return p.tokens == simpleTokens }, probability: 0.3,
	},
	{
		step:  step{"a follower crashes under observers", (*side).observeThroughCrash},
		suits: func(plan) bool { return true }, probability: 0.15,
	},
	{
		step:  step{"the gateway's links stall during many changes", (*side).catchUpInPlace},
		suits: plan.canExceedFrameBudget, probability: 0.5,
	},
}

func drawIncident(d dice, p plan) (_ incident, isDrawn bool) {
	for _, i := range incidents {
		if d.chance(i.probability) && i.suits(p) {
			return i, true
		}
	}
	return incident{}, false
}

const (
	// incidentKey is within the permissions of every user, and no other step uses it. It also names a lock or an election.
	incidentKey = limitedPrefix + "incident"
	// recoveryTime lets the gateway use a member again.
	recoveryTime = 5 * time.Second
)

// bystander is a follower that does not have the direct connection.
func (s *side) bystander() *cluster.Member { return s.followers()[1] }

// enoughForEachMember is how many calls or streams it takes for the gateway to give some to each member.
func (s *side) enoughForEachMember() int { return 2 * s.members }

// write is a Put by another client.
func (s *side) write(key, value string) {
	_, err := s.admin.Put(s.ctx, key, value)
	s.must(err)
}

// lead makes another client the holder of the lock, or the leader of the election. It returns when all members have that on disk.
func (s *side) lead(value string) {
	s.write(incidentKey+"/rival", value)
	time.Sleep(quietTime)
}

// openObservers opens streams that are never reopened, as in jetcd.
func (s *side) openObservers() {
	for range s.enoughForEachMember() {
		s.follow(v3electionpb.Election_Observe_FullMethodName, []proto.Message{&v3electionpb.LeaderRequest{Name: []byte(incidentKey)}}, 0)
	}
	time.Sleep(recoveryTime)
}

func (s *side) observeAfterRestart() {
	s.logIn()
	s.lead("first")
	m := s.bystander()
	m.Etcd().Kill()
	s.must(m.Start())
	s.must(m.Ready(s.ctx))
	time.Sleep(recoveryTime)
	s.openObservers()
	s.lead("second")
	s.endStreams()
}

func (s *side) observeThroughCrash() {
	s.logIn()
	s.lead("first")
	s.openObservers()
	s.bystander().Etcd().Kill()
	time.Sleep(time.Second)
	s.lead("second")
	s.endStreams()
}

// readAfterSnapshot makes Patroni's calls while a member reports an old term. Any raft entry would end that, even a login.
func (s *side) readAfterSnapshot() {
	const missedWrites = 120 // etcd shortens its log in memory after every 100 entries.
	s.logIn()
	s.awaitFollowers()
	leader, err := s.cluster.Leader(s.ctx)
	s.must(err)
	deputy, stale := s.followers()[0], s.bystander()
	s.must(s.cluster.SetPeerFault(stale, cluster.Fault{Drop: true}))
	s.must(s.cluster.Transfer(s.ctx, deputy))
	for range missedWrites {
		s.write(incidentKey, "")
	}
	s.must(s.cluster.Transfer(s.ctx, leader)) // The link delivers the first entry of the deputy's term when it heals.
	time.Sleep(quietTime)
	s.must(s.cluster.SetPeerFault(stale, cluster.Fault{Delay: s.lag}))
	time.Sleep(recoveryTime)

	for _, r := range []request{
		{pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte(incidentKey), Serializable: true}},
		{pb.Cluster_MemberList_FullMethodName, &pb.MemberListRequest{}},
	} {
		for range s.enoughForEachMember() {
			_, o := s.attempt(s.withToken(s.token), s.conn, r)
			s.record(o)
		}
	}
	for range s.enoughForEachMember() {
		s.createWatches([]watchPlan{{request: &pb.WatchCreateRequest{Key: []byte(incidentKey)}}})
	}
	s.endStreams()
}

// setReachable drops or restores the traffic between the members and the host of the client and its gateway.
func (s *side) setReachable(isReachable bool, members ...*cluster.Member) {
	for _, m := range members {
		s.must(s.cluster.SetClientFault(m, cluster.Fault{Drop: !isReachable, Delay: s.rtt / 2}))
	}
}

// waitThroughStalls records whether each call is still waiting after the stalls, and so ends by its cancellation. The calls
// are not repeated: every refusal uses up one of a client's few retries, and a wait can outlast any number of tokens.
func (s *side) waitThroughStalls() {
	const stallTime = 1500 * time.Millisecond
	s.logIn()
	s.lead("first")
	ctx, cancel := context.WithCancel(s.withToken(s.token))
	defer cancel()
	ends := make([]observation, s.enoughForEachMember())
	var waiters sync.WaitGroup
	for i := range ends {
		lease, err := s.admin.Grant(s.ctx, leaseTTL)
		s.must(err)
		waiters.Go(func() {
			held, err := v3lockpb.NewLockClient(s.conn).Lock(ctx, &v3lockpb.LockRequest{Name: []byte(incidentKey), Lease: int64(lease.ID)})
			ends[i] = observeCall(waitingCall, held, err, time.Now())
		})
	}
	time.Sleep(tokenTTL + time.Second)
	for _, m := range s.followers() {
		s.setReachable(false, m)
		time.Sleep(stallTime)
		s.setReachable(true, m)
		time.Sleep(recoveryTime)
	}
	cancel()
	waiters.Wait()
	s.record(ends...)
}
