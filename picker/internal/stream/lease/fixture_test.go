package lease

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/prober"
)

// fakeMember is its own picker and subchannel, so the result of a pick names it.
type fakeMember struct {
	balancer.SubConn
	conn   inflight.Conn
	health prober.Member
}

func (m *fakeMember) Pick(balancer.PickInfo) (balancer.PickResult, error) {
	return balancer.PickResult{SubConn: m}, nil
}

// fakeChannel stands for gRPC. The real routing rules place and advise its streams.
type fakeChannel struct {
	grpc.ClientConnInterface
	logins atomic.Int32 // How often clientv3 was asked to log in.

	mu       sync.Mutex // Guards the following.
	picker   balancer.Picker
	rerouted chan struct{} // It is closed when the picker is replaced.
	refusal  error         // What opening a stream fails with, or nil.
	refused  int           // How often it has.
	openTime time.Duration // How long it takes to open a stream.
	streams  []*fakeStream // All that were opened, oldest first.
}

// NewStream is called only to make clientv3 log in. That login lasts until its context ends.
func (c *fakeChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	c.logins.Add(1)
	<-ctx.Done()
	return nil, status.FromContextError(ctx.Err()).Err()
}

func (c *fakeChannel) updateState(state balancer.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.rerouted)
	c.picker, c.rerouted = state.Picker, make(chan struct{})
}

func (c *fakeChannel) refuse(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusal = err
}

func (c *fakeChannel) openSlowly(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.openTime = d
}

func (c *fakeChannel) awaitOpenTime() {
	c.mu.Lock()
	d := c.openTime
	c.mu.Unlock()
	time.Sleep(d)
}

func (c *fakeChannel) refusedStreams() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refused
}

// pick waits, as gRPC does, until a picker has a member for the stream.
func (c *fakeChannel) pick(ctx context.Context) (balancer.PickResult, error) {
	for {
		c.mu.Lock()
		picker, rerouted := c.picker, c.rerouted
		c.mu.Unlock()
		if result, err := picker.Pick(balancer.PickInfo{Ctx: ctx}); !errors.Is(err, balancer.ErrNoSubConnAvailable) {
			return result, err
		}
		select {
		case <-rerouted:
		case <-ctx.Done():
			return balancer.PickResult{}, status.FromContextError(ctx.Err()).Err()
		}
	}
}

func (c *fakeChannel) open(ctx context.Context) (grpc.ClientStream, error) {
	c.awaitOpenTime()
	picked, err := c.pick(ctx)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { picked.Done(balancer.DoneInfo{}) })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal != nil {
		c.refused++
		return nil, c.refusal
	}
	s := &fakeStream{ctx: ctx, member: picked.SubConn.(*fakeMember), answers: make(chan *pb.LeaseKeepAliveResponse, 10), failure: make(chan error, 1)}
	c.streams = append(c.streams, s)
	return s, nil
}

// fakeTTL is that of every lease, in seconds.
const fakeTTL = 10

// fakeStream is a gRPC stream on which the test plays the member.
type fakeStream struct {
	grpc.ClientStream
	ctx     context.Context
	member  *fakeMember
	answers chan *pb.LeaseKeepAliveResponse
	failure chan error

	mu         sync.Mutex // Guards the following.
	renewals   []int64    // The lease IDs that it was sent.
	halfClosed bool
}

func (s *fakeStream) SendMsg(m any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.renewals = append(s.renewals, m.(*pb.LeaseKeepAliveRequest).GetID())
	return nil
}

func (s *fakeStream) CloseSend() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.halfClosed = true
	return nil
}

func (s *fakeStream) isHalfClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.halfClosed
}

func (s *fakeStream) RecvMsg(m any) error {
	select {
	case r := <-s.answers:
		proto.Merge(m.(*pb.LeaseKeepAliveResponse), r)
		return nil
	case err := <-s.failure:
		return err
	case <-s.ctx.Done():
		return status.FromContextError(s.ctx.Err()).Err()
	}
}

func (s *fakeStream) answer(leases ...int64) {
	for _, id := range leases {
		s.answers <- &pb.LeaseKeepAliveResponse{ID: id, TTL: fakeTTL}
	}
	synctest.Wait()
}

// deny answers that a lease is gone.
func (s *fakeStream) deny(lease int64, term uint64) {
	s.answers <- &pb.LeaseKeepAliveResponse{ID: lease, Header: &pb.ResponseHeader{RaftTerm: term}}
	synctest.Wait()
}

func (s *fakeStream) fail(err error) {
	s.failure <- err
	synctest.Wait()
}

// fixture is a keepalive stream to a cluster of three healthy members. Its methods return when all goroutines wait.
type fixture struct {
	*testing.T
	channel *fakeChannel
	members []*fakeMember
	loop    *route.Loop
	term    uint64 // That of the latest leader, or zero.

	stream grpc.ClientStream
	cancel context.CancelFunc // Ends the context of the stream.
	first  *fakeStream
}

// caller is the kind of client that has opened the stream.
type caller int

const (
	officialClient caller = iota
	gateway
	keepAliveLoop // The official client's stream for KeepAlive, which requires a leader.
)

func (f *fixture) open(ctx context.Context, by caller) (grpc.ClientStream, error) {
	if by == keepAliveLoop {
		ctx = rpc.RequireLeader.ApplyTo(ctx)
	}
	options := map[caller]send.Options{gateway: {Caller: send.UnknownCaller{}}}[by]
	return Open(ctx, f.channel.open, reopen.NewClient(ctx, reopen.Renewals, f.channel, options))
}

// withStream runs a test in a bubble, which ends well only if the stream leaves no goroutine behind.
func withStream(t *testing.T, openedBy caller, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, channel: &fakeChannel{rerouted: make(chan struct{})}, members: []*fakeMember{{}, {}, {}}}
		f.loop = route.NewLoop(f.channel.updateState, nil)
		f.setHealth(healthy, f.members...)
		ctx, cancel := context.WithCancel(t.Context())
		stream, err := f.open(ctx, openedBy)
		if err != nil {
			t.Fatal(err)
		}
		f.stream, f.cancel, f.first = stream, cancel, f.newest()
		test(f)
	})
}

var (
	healthy   = prober.Member{State: prober.Healthy}
	suspect   = prober.Member{State: prober.Suspect}
	unhealthy = prober.Member{State: prober.Unhealthy}
	draining  = prober.Member{State: prober.Excluded, Draining: true}
)

// setHealth changes some members, and takes a step of the policy.
func (f *fixture) setHealth(health prober.Member, members ...*fakeMember) {
	for _, m := range members {
		m.health = health
	}
	topology := route.Topology{Snapshot: &prober.Snapshot{Leader: prober.Leader{Term: f.term}}}
	for _, m := range f.members {
		ready := balancer.State{ConnectivityState: connectivity.Ready, Picker: m}
		topology.Conns = append(topology.Conns, route.ConnState{Conn: &m.conn, State: ready, Health: m.health})
	}
	f.loop.Step(time.Now(), topology)
	synctest.Wait()
}

func (f *fixture) sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) renew(leases ...int64) {
	f.Helper()
	for _, id := range leases {
		if err := f.stream.SendMsg(&pb.LeaseKeepAliveRequest{ID: id}); err != nil {
			f.Fatalf("renewing lease %d: %v", id, err)
		}
	}
	synctest.Wait()
}

// renewAtFirstMember has the member of the first attempt accept the stream's token.
func (f *fixture) renewAtFirstMember() {
	f.Helper()
	f.renew(0)
	f.first.answer(0)
	f.expectAnswers(0)
}

// startRace leaves renewals unanswered until there is a replacement, and returns that.
func (f *fixture) startRace(leases ...int64) *fakeStream {
	f.Helper()
	f.renew(leases...)
	return f.expectNewStreamAfter(500 * time.Millisecond)
}

func (f *fixture) opened() []*fakeStream {
	f.channel.mu.Lock()
	defer f.channel.mu.Unlock()
	return slices.Clone(f.channel.streams)
}

func (f *fixture) newest() *fakeStream {
	streams := f.opened()
	return streams[len(streams)-1]
}

func (f *fixture) expectNoNewStreamFor(d time.Duration) {
	f.Helper()
	before := len(f.opened())
	if f.sleep(d); len(f.opened()) != before {
		f.Fatalf("%d streams were opened within %v, want none", len(f.opened())-before, d)
	}
}

// expectNewStreamAfter returns the stream that must be opened after exactly that time.
func (f *fixture) expectNewStreamAfter(d time.Duration) *fakeStream {
	f.Helper()
	before := len(f.opened())
	f.expectNoNewStreamFor(d - time.Nanosecond)
	if f.sleep(time.Nanosecond); len(f.opened()) != before+1 {
		f.Fatalf("%d streams were opened after %v, want one", len(f.opened())-before, d)
	}
	return f.newest()
}

// expectOpen fails unless exactly these streams are open.
func (f *fixture) expectOpen(want ...*fakeStream) {
	f.Helper()
	for i, s := range f.opened() {
		if isOpen := s.ctx.Err() == nil; isOpen != slices.Contains(want, s) {
			f.Fatalf("stream %d is open: %t, want %t", i, isOpen, !isOpen)
		}
	}
}

func (f *fixture) expectSent(s *fakeStream, leases ...int64) {
	f.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.renewals, leases) {
		f.Fatalf("the member got renewals of the leases %v, want %v", s.renewals, leases)
	}
}

// receive returns the caller's next answer, or ends the stream if there is none within a minute.
func (f *fixture) receive() (lease int64, _ error) {
	defer time.AfterFunc(time.Minute, f.cancel).Stop()
	r := &pb.LeaseKeepAliveResponse{}
	err := f.stream.RecvMsg(r)
	return r.GetID(), err
}

func (f *fixture) expectAnswers(leases ...int64) {
	f.Helper()
	for _, want := range leases {
		if got, err := f.receive(); err != nil || got != want {
			f.Fatalf("the caller got an answer for lease %d (%v), want %d", got, err, want)
		}
	}
}

func (f *fixture) expectEnd(want error) {
	f.Helper()
	if lease, err := f.receive(); !errors.Is(err, want) {
		f.Fatalf("the caller got an answer for lease %d (%v), want the error %v", lease, err, want)
	}
	f.expectOpen()
}
