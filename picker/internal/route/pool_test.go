package route

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// poolLimit gives each group a share of five streams.
const poolLimit = 10

// poolStory is the loop of a gateway with two healthy members. A new group has no connection until the test gives it one.
type poolStory struct {
	*testing.T
	loop    *Loop
	picker  balancer.Picker
	conns   map[GroupID][]ConnState
	groups  []GroupID // The further ones.
	isShort bool
}

func playPool(t *testing.T, tell func(*poolStory)) {
	synctest.Test(t, func(t *testing.T) {
		s := &poolStory{T: t, conns: make(map[GroupID][]ConnState)}
		s.loop = NewLoop(func(state balancer.State) { s.picker = state.Picker }, nil)
		defer s.loop.checker.close()
		s.step()
		s.connect(firstGroup, 0, 1)
		tell(s)
	})
}

func (s *poolStory) connsOf(id GroupID) []ConnState {
	for i := len(s.conns[id]); i < 2; i++ {
		s.conns[id] = append(s.conns[id], ConnState{Conn: &inflight.Conn{Address: strconv.Itoa(i)}, Health: prober.Member{State: prober.Healthy}})
	}
	return s.conns[id]
}

func (s *poolStory) step() {
	s.groups = s.loop.PlanGroups(new(schedule.New(time.Now())))
	t := Topology{Conns: s.connsOf(firstGroup), Snapshot: &prober.Snapshot{}, OnShortage: func() { s.isShort = true }, Further: make(map[GroupID]Topology)}
	for _, id := range s.groups {
		t.Further[id] = Topology{Conns: s.connsOf(id)}
	}
	s.loop.Step(time.Now(), t)
}

func (s *poolStory) connect(id GroupID, members ...int) {
	for _, i := range members {
		c := &s.conns[id][i]
		c.State = balancer.State{ConnectivityState: connectivity.Ready, Picker: &connected{}}
		connectWithLimit(s.T, c.Conn, poolLimit)
	}
	s.step()
}

// noGroup is the result of [poolStory.pick] for a call that waits.
const noGroup GroupID = -1

func (s *poolStory) pick(c *inflight.Call) GroupID {
	result, err := s.picker.Pick(balancer.PickInfo{Ctx: c})
	if err != nil {
		return noGroup
	}
	s.Cleanup(func() { result.Done(balancer.DoneInfo{}) })
	for id, conns := range s.conns {
		if conns[0].Conn == connOf(c) || conns[1].Conn == connOf(c) {
			return id
		}
	}
	panic("the call is in no group")
}

func (s *poolStory) newWatch() *inflight.Call {
	return callOf(s.Context(), rpc.Request{Kind: rpc.Watch})
}

func (s *poolStory) expect(c *inflight.Call, want GroupID, what string) {
	s.Helper()
	if got := s.pick(c); got != want {
		s.Fatalf("%s gets group %d, want %d", what, got, want)
	}
}

// overfill fills the first group, and returns further watches that wait.
func (s *poolStory) overfill(count int) (waiting []*inflight.Call) {
	s.Helper()
	for range poolLimit / 2 {
		s.expect(s.newWatch(), firstGroup, "a watch within the share")
	}
	for i := range count {
		waiting = append(waiting, s.newWatch())
		s.expect(waiting[i], noGroup, "a watch beyond the share")
	}
	if !s.isShort {
		s.Fatal("the picker has asked for no step")
	}
	s.step()
	return waiting
}

func TestWaitingStreamsOpenAsManyGroupsAsTheyNeed(t *testing.T) {
	playPool(t, func(s *poolStory) {
		waiting := s.overfill(11)
		for _, c := range waiting {
			s.expect(c, noGroup, "a watch that is picked again")
		}
		s.step()
		if len(s.groups) != 3 {
			s.Fatalf("11 streams have opened the groups %v, want three", s.groups)
		}
		s.connect(2, 0, 1)
		s.expect(waiting[0], 2, "a waiting watch")
		s.expect(inflight.NewCall(s.Context(), rpc.Request{Kind: rpc.Other}), firstGroup, "a unary call")
	})
}

func TestNewGroupGetsNoStreamWhileItHasReachedOnlyAFailingMember(t *testing.T) {
	playPool(t, func(s *poolStory) {
		waiting := s.overfill(1)
		s.conns[1][0].Health.State = prober.Unhealthy
		s.connect(1, 0)
		time.Sleep(time.Second)
		s.step()
		s.expect(waiting[0], noGroup, "the watch")
		s.connect(1, 1)
		s.expect(waiting[0], 1, "the watch")
	})
}

func TestStreamsWaitOnlyOnceForGroupsThatCannotConnect(t *testing.T) {
	playPool(t, func(s *poolStory) {
		waiting := s.overfill(1)
		time.Sleep(groupWait - time.Second)
		for range poolLimit {
			s.expect(s.newWatch(), noGroup, "a later watch")
		}
		s.step()
		time.Sleep(time.Second)
		s.step()
		s.expect(waiting[0], firstGroup, "the first watch")
		time.Sleep(2 * groupIdleTimeout)
		s.step()
		s.step()
		s.expect(s.newWatch(), firstGroup, "a much later watch")
	})
}

func TestCallsThatReferToAConnectionGoToItsGroup(t *testing.T) {
	playPool(t, func(s *poolStory) {
		s.overfill(1)
		s.connect(1, 0, 1)
		inFirst, inFurther := s.conns[firstGroup][0].Conn, s.conns[1][0].Conn

		replacement := s.newWatch()
		replacement.Stream.Replaces = inFirst
		replacement.Stream.Overlaps = true
		s.expect(replacement, firstGroup, "a replacement")
		reopened := s.newWatch()
		reopened.Stream.Replaces = inFirst
		s.expect(reopened, 1, "a broken stream whose room has been taken")
		ownRead := inflight.NewCall(s.Context(), rpc.Request{Kind: rpc.Read})
		ownRead.Required = inFurther
		s.expect(ownRead, 1, "a read on the connection of a stream")

		s.loop.common.newest.Observe(inFurther, &pb.ResponseHeader{MemberId: 1, Revision: 2}, false)
		serializable := rpc.Request{Kind: rpc.Read, Serializable: true, AtNewest: true}
		s.expect(inflight.NewCall(s.Context(), serializable), 1, "a read after an event")
		time.Sleep(inflight.MaxLag)
		s.expect(inflight.NewCall(s.Context(), serializable), firstGroup, "a later read")
	})
}

func TestStreamedListThatFollowsTheNewestResponseKeepsToTheShare(t *testing.T) {
	playPool(t, func(s *poolStory) {
		s.overfill(1)
		s.connect(1, 0, 1)
		s.loop.common.newest.Observe(s.conns[firstGroup][1].Conn, &pb.ResponseHeader{MemberId: 1, Revision: 2}, true)
		for range 2 {
			list := callOf(s.Context(), rpc.Request{Kind: rpc.Download, Serializable: true, AtNewest: true})
			s.expect(list, 1, "the list")
			if connOf(list) != s.conns[1][1].Conn {
				s.Error("the list is not at the member that has answered the write")
			}
		}
	})
}

func TestMemberInALaterTermIsKnownFromAnotherGroup(t *testing.T) {
	p := pickerOf("H H H")
	seen := &inflight.Sighting{Conn: &inflight.Conn{Address: "1"}, Cluster: 1, Member: 7, Term: 3}
	if got := p.memberInLaterTerm(&pb.ResponseHeader{ClusterId: 1, RaftTerm: 2}, seen); got != p.calls[1].conn {
		t.Errorf("got %v, want the group's own connection to that member", got)
	}
}
