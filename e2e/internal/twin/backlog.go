package twin

import (
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// This file models a slow reader with a [wire.Habits.SmallFrameBudget]. net/http does not show how many frames are unread.
// So the client reads at once, and the backlog of a slow one is computed from the times of arrival. That holds as long as
// the backlog fits into the flow-control windows.

// timePerEvent is what the reader of each stream takes.
const timePerEvent = time.Millisecond

func (p plan) canExceedFrameBudget() bool {
	h := p.habits
	return h.SmallFrameBudget > 0 && h.Connections == wire.OneConnection && h.Usage.Watches == wire.StreamPerWatch
}

// cutGatewayFrom leaves the direct client alone, which so gets the changes as they happen.
func (s *side) cutGatewayFrom(members ...*cluster.Member) {
	s.setReachable(s.route == direct, members...)
}

// catchUpElsewhere crashes the only member that the gateway can reach, so that all watches have to resume at another.
func (s *side) catchUpElsewhere() {
	s.logIn()
	last := s.bystander()
	s.cutGatewayFrom(slices.DeleteFunc(slices.Clone(s.cluster.Members()), func(m *cluster.Member) bool { return m == last })...)
	time.Sleep(time.Second)
	s.catchUpAfter(last.Etcd().Kill)
}

// catchUpInPlace breaks no connection, so the responses that the members have sent meanwhile arrive in a burst.
func (s *side) catchUpInPlace() {
	s.logIn()
	s.catchUpAfter(func() { s.cutGatewayFrom(s.cluster.Members()...) })
}

// catchUpAfter opens watches, makes changes during a fault, and then heals the gateway's links.
func (s *side) catchUpAfter(fault func()) {
	// 20 watches with 1,000 changes each would take too much CPU, so the events and the budget shrink by the same factor.
	const watches, changes, scale, gap = 4, 250, 20, 5 * time.Millisecond
	for range watches {
		f := s.follow(pb.Watch_Watch_FullMethodName, []proto.Message{createRequest(&pb.WatchCreateRequest{Key: []byte(incidentKey)})}, 0)
		_, _ = f.awaitCreation() // The end of the stream shows a failure.
	}
	fault()
	var work sync.WaitGroup
	for range changes {
		work.Go(func() { s.write(incidentKey, "") })
		time.Sleep(gap)
	}
	work.Wait()
	s.setReachable(true, s.cluster.Members()...)
	time.Sleep(recoveryTime)

	var byStream [][]delivery
	for _, f := range s.streams {
		deliveries, end := f.close()
		events := 0
		for _, d := range deliveries {
			events += d.events()
		}
		s.record(observation{subject: backlog, text: fmt.Sprint(events, " events")}, end)
		byStream = append(byStream, deliveries)
	}
	s.streams = nil
	if peak, budget := peakFrameCost(byStream), s.habits.SmallFrameBudget/scale; peak > budget {
		s.record(observation{subject: backlog, text: fmt.Sprintf("too many small unread frames: they cost %d of %d", peak, budget)})
	}
}

// peakFrameCost returns the most that the unread messages of all streams cost at one time.
func peakFrameCost(byStream [][]delivery) (peak int) {
	type change struct {
		at   time.Time
		cost int
	}
	var changes []change
	for _, deliveries := range byStream {
		var nextRead time.Time
		for _, d := range deliveries {
			if cost := wire.SmallFrameCost(d.message); nextRead.After(d.at) {
				changes = append(changes, change{d.at, cost}, change{nextRead, -cost})
			} else {
				nextRead = d.at
			}
			nextRead = nextRead.Add(time.Duration(d.events()) * timePerEvent)
		}
	}
	slices.SortStableFunc(changes, func(a, b change) int { return a.at.Compare(b.at) })
	unread := 0
	for _, c := range changes {
		unread += c.cost
		peak = max(peak, unread)
	}
	return peak
}
