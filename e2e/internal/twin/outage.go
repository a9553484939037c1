package twin

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// This file draws an outage: each member is cut off from the others, while the client still reaches all of them. There is
// then no better member to go to, so we have to give the answers of a member without a leader. An outage is the last part
// of a program, because timing decides which of its writes would be applied afterwards.

const (
	// leaderLossTime is when all members have ended the streams that require a leader. A member gives up its leader
	// within two election timeouts, and ends those streams within three more.
	leaderLossTime = 5500 * time.Millisecond
	// outageTimeout is the deadline of each call. Without one, the manual lets us wait longer for a leader than etcd does.
	outageTimeout  = 500 * time.Millisecond
	callsPerOutage = 12
)

// outageCall is a unary call, or a stream with one request.
type outageCall struct {
	request
	requiresLeader bool // If it is false, the client can still have the header among its habits.
}

func (c outageCall) String() string {
	return fmt.Sprintf("(require leader: %t) %v", c.requiresLeader, c.request)
}

// timeout gives a snapshot the time to arrive. It needs no leader, but many round trips if the client's window is small.
func (c outageCall) timeout() time.Duration {
	if c.method == pb.Maintenance_Snapshot_FullMethodName {
		return 10 * outageTimeout
	}
	return outageTimeout
}

func drawOutage(d dice, p plan) []step {
	var open []outageCall
	for _, r := range d.streamRequests() {
		open = append(open, outageCall{r, d.chance(0.5)})
	}
	steps := []step{{fmt.Sprint("lose the leader during ", open), func(s *side) { s.loseLeader(open) }}}
	for range callsPerOutage {
		c := outageCall{d.outageRequest(p.habits.API), d.chance(0.5)}
		for c.mayBeInvalidWrite() {
			c.request = d.outageRequest(p.habits.API)
		}
		steps = append(steps, step{fmt.Sprint("without a leader: ", c), func(s *side) { s.record(s.callInOutage(c, c.timeout())...) }})
	}
	return steps
}

// streamRequests draws a request for each kind of stream that stays open.
func (d dice) streamRequests() []request {
	watch := d.watchRequest()
	watch.ProgressNotify = false // The number of notifications would be a matter of timing.
	return []request{
		{pb.Watch_Watch_FullMethodName, createRequest(watch)},
		{pb.Lease_LeaseKeepAlive_FullMethodName, &pb.LeaseKeepAliveRequest{ID: d.lease()}},
		{v3electionpb.Election_Observe_FullMethodName, &v3electionpb.LeaderRequest{Name: []byte(oneOf(d, lockNames...))}},
	}
}

func (d dice) outageRequest(api wire.API) request {
	switch d.IntN(10) {
	case 0, 1, 2:
		return d.keyValueRequest()
	case 3, 4, 5:
		return d.otherRequest(api)
	case 6, 7, 8:
		return oneOf(d, d.streamRequests()...)
	}
	name := []byte(oneOf(d, lockNames...))
	return oneOf(d,
		request{v3lockpb.Lock_Lock_FullMethodName, &v3lockpb.LockRequest{Name: name, Lease: d.lease()}},
		request{v3electionpb.Election_Campaign_FullMethodName, &v3electionpb.CampaignRequest{Name: name, Lease: d.lease()}})
}

// loseLeader opens the streams, partitions the cluster, and records what becomes of them.
func (s *side) loseLeader(open []outageCall) {
	s.logIn() // A login needs a leader, so this token has to serve for the whole outage.
	s.openConnections()
	s.awaitFollowers()
	results := make([][]observation, len(open))
	var streams sync.WaitGroup
	for i, c := range open {
		streams.Go(func() { results[i] = s.callInOutage(c, quietTime+leaderLossTime) })
	}
	time.Sleep(quietTime)
	for _, m := range s.cluster.Members() {
		s.must(s.cluster.SetPeerFault(m, cluster.Fault{Drop: true}))
	}
	time.Sleep(leaderLossTime)
	streams.Wait()
	for _, seen := range results {
		seen[len(seen)-1].took = 0 // When a member ends a stream depends on its random election timeout.
		s.record(seen...)
	}
}

// callInOutage returns what the client sees until the call ends. Several goroutines may call it at once.
func (s *side) callInOutage(c outageCall, timeout time.Duration) (seen []observation) {
	ctx, cancel := context.WithTimeout(s.withToken(s.token), timeout)
	defer cancel()
	if c.requiresLeader {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	switch c.method {
	case pb.Watch_Watch_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName, v3electionpb.Election_Observe_FullMethodName:
		seen = s.readToEnd(ctx, c.request)
	default:
		_, o := s.attempt(ctx, s.conn, c.request)
		seen = []observation{o}
	}
	for i := range seen {
		seen[i].isInOutage = true
		// grpc-go adds where the call was when its deadline ended. clientv3 returns only the error of the context.
		seen[i].text = strings.TrimSuffix(seen[i].text, " while waiting for connections to become ready")
	}
	return seen
}

// readToEnd sends the request on a new stream, and observes each response and the end.
func (s *side) readToEnd(ctx context.Context, r request) (seen []observation) {
	method, err := wire.Describe(r.method)
	s.must(err)
	what, began := subject(r.method), time.Now()
	if r.method == pb.Watch_Watch_FullMethodName {
		what = watchCreation // Nobody writes, so no event follows.
	}
	stream, err := s.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: method.IsStreamingClient()}, r.method)
	if err != nil {
		return []observation{observeCall(what, nil, err, began)}
	}
	_ = stream.SendMsg(r.message) // RecvMsg reports a failure.
	for err == nil {
		next := newMessage(method.Output())
		err = stream.RecvMsg(next)
		seen = append(seen, observeCall(what, next, err, began))
		if w, isWatch := next.(*pb.WatchResponse); isWatch && w.GetCanceled() {
			return seen // The stream has no watch left.
		}
	}
	header, _ := stream.Header()
	seen[len(seen)-1].head = s.headOf(header, stream.Trailer())
	return seen
}
