package conns

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// recordingChannel keeps the subchannels that were opened on it.
type recordingChannel struct {
	balancer.ClientConn
	opened []*recordingSubConn
}

func (c *recordingChannel) NewSubConn(_ []resolver.Address, opts balancer.NewSubConnOptions) (balancer.SubConn, error) {
	sub := &recordingSubConn{listener: opts.StateListener}
	c.opened = append(c.opened, sub)
	return sub, nil
}

type recordingSubConn struct {
	balancer.SubConn
	listener func(balancer.SubConnState)
	attempts int
	isClosed bool
}

func (s *recordingSubConn) Connect()  { s.attempts++ }
func (s *recordingSubConn) Shutdown() { s.isClosed = true }

// afterStates returns the subchannels of a set with one slot, after the first has gone through the given states.
func afterStates(o origin, states ...connectivity.State) []*recordingSubConn {
	channel := &recordingChannel{}
	set := NewSet(channel, balancer.BuildOptions{}, func() {})
	set.slots = []*slot{set.newSlot(prober.Endpoint{Address: "m1:2379"}, o)}
	for _, state := range states {
		channel.opened[0].listener(balancer.SubConnState{ConnectivityState: state})
		set.Observe(0, new(schedule.New(time.Now())))
	}
	return channel.opened
}

// A new subchannel would begin gRPC's backoff anew.
func TestFailedAttemptIsRepeatedOnItsSubchannel(t *testing.T) {
	opened := afterStates(originDiscovered, connectivity.TransientFailure, connectivity.Idle)
	if len(opened) != 1 || opened[0].attempts != 2 {
		t.Errorf("%d subchannels were opened and the first has connected %d times, want 1 and 2", len(opened), opened[0].attempts)
	}
}

func TestSlotReconnectsOnItsSubchannel(t *testing.T) {
	for _, o := range []origin{originGiven, originFallback, originDiscovered} {
		opened := afterStates(o, connectivity.Ready, connectivity.Idle, connectivity.Connecting)
		if len(opened) != 1 || opened[0].attempts != 2 || opened[0].isClosed {
			t.Errorf("origin %d: %d subchannels were opened and the first is %+v, want one that has connected twice", o, len(opened), *opened[0])
		}
	}
}

func TestEndedConnectionIsNotPicked(t *testing.T) {
	channel := &recordingChannel{}
	sub := newConnector(channel, balancer.BuildOptions{}, func() {}).open(resolver.Address{}, nil)
	sub.onState(balancer.SubConnState{ConnectivityState: connectivity.Ready})
	ready := sub.state.Load().Picker
	sub.onState(balancer.SubConnState{ConnectivityState: connectivity.Idle})
	if _, err := ready.Pick(balancer.PickInfo{}); !errors.Is(err, balancer.ErrNoSubConnAvailable) {
		t.Errorf("got %v, want the call to wait", err)
	}
}
