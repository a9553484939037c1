package lock

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// maxLearnerRefusals take most of a second, in which a new client connects to the other members. One that lists only a
// learner then gets the learner's error.
const maxLearnerRefusals = 10

// call is one call of the application, for which we make several requests. One goroutine at a time uses it.
type call struct {
	method  string
	request []byte
	channel *grpc.ClientConn
	state   *channelState
	options []grpc.CallOption

	// leaderMode applies to the next request. As with etcd's own RPCs, a caller who requires a leader needs one only
	// when the call begins.
	leaderMode rpc.LeaderMode
	// outlastsCaller is set for a Lock or Campaign, see [call.sendToTheEnd].
	outlastsCaller bool
	// afterFailedWatch keeps the call from reading the queue in a tight loop while its watches fail at once.
	afterFailedWatch send.Pauses

	// learnerRefusals counts the requests that a learner has refused, see [maxLearnerRefusals].
	learnerRefusals int

	// policy is that of the channel. Only a request that was sent shows it, so it is nil until [call.hasReachedMember].
	policy inflight.Policy
	// peer is the member that has got the latest request.
	peer peer.Peer
	// queuedHeader is that of the first write that was applied, and latestHeader that of the latest response.
	queuedHeader, latestHeader *pb.ResponseHeader

	// hasMetRelease is set by an Unlock or Resign of the call's key that begins while the call is under way.
	hasMetRelease atomic.Bool
	// isAbandoned is set when the caller of a Lock or Campaign has left, and ended is closed when its goroutine has too.
	isAbandoned atomic.Bool
	ended       chan struct{}

	// These two are for [call.noteResult], which can run while a goroutine still withdraws the key.
	latestAttempt atomic.Pointer[inflight.Call]
	hasWaited     atomic.Bool // It has found the lock taken.
}

func newCall(ctx context.Context, outer chain.Call, request []byte) *call {
	return &call{
		method: outer.Method, request: request, channel: outer.Channel, state: stateOf(outer.Channel),
		options:    slices.Clip(append(slices.DeleteFunc(slices.Clone(outer.Options), isForOuterCallOnly), &send.PartOfCall{})),
		leaderMode: rpc.LeaderModeOf(ctx), afterFailedWatch: send.Pauses{Endless: true},
	}
}

// isForOuterCallOnly reports whether an option depends on the caller's types, or reports a result to the caller. Our
// requests have other types, and the last one can outlast the call.
func isForOuterCallOnly(option grpc.CallOption) bool {
	switch option.(type) {
	case grpc.ForceCodecCallOption, grpc.ForceCodecV2CallOption, grpc.CustomCodecCallOption,
		grpc.HeaderCallOption, grpc.TrailerCallOption, grpc.PeerCallOption, grpc.OnFinishCallOption:
		return true
	}
	return false
}

// step sends the next request of a machine, and gives it the response.
func (c *call) step(ctx context.Context, machine recipe.Machine) error {
	switch step := machine.Next().(type) {
	case recipe.Write:
		response, err := request[pb.TxnResponse](ctx, c, pb.KV_Txn_FullMethodName, step.Request)
		if err != nil {
			return err
		}
		if c.latestHeader = response.GetHeader(); response.GetSucceeded() && !c.hasQueued() {
			c.queuedHeader = response.GetHeader()
		}
		machine.OnWrite(response)
	case recipe.Read:
		response, err := c.read(ctx, step)
		if err != nil {
			return err
		}
		c.latestHeader = response.GetHeader()
		machine.OnRead(response)
	}
	return nil
}

// request sends a request that is safe to repeat, until etcd answers or rejects it, or ctx ends.
func request[Response any](ctx context.Context, c *call, method string, req proto.Message) (*Response, error) {
	sendOnce := c.send
	if c.outlastsCaller && !c.hasQueued() {
		sendOnce = c.sendToTheEnd
	}
	pauses := send.Pauses{Endless: c.waitsThroughOutage(ctx)}
	for {
		response := new(Response)
		err := sendOnce(c.leaderMode.Replace(ctx), method, req, response)
		c.leaderMode = rpc.AwaitLeader
		if rpc.IsFromLearner(err) {
			c.learnerRefusals++
		}
		if err == nil || !c.mayRepeat(ctx, err) || !pauses.Wait(ctx) {
			return response, err
		}
	}
}

// mayRepeat reports whether a request that has failed is sent again, as it normally is after a transient error. There are
// three exceptions, in which etcd's own RPC would fail too:
//
//   - No request of the call has reached a member.
//   - A learner has refused maxLearnerRefusals requests.
//   - The request has timed out in an outage, and the call has neither queued nor a deadline, see [call.waitsThroughOutage].
func (c *call) mayRepeat(ctx context.Context, err error) bool {
	switch {
	case !c.hasReachedMember(): // No member could be reached when the call began.
		return false
	case rpc.IsFromLearner(err):
		return c.learnerRefusals < maxLearnerRefusals
	case errors.Is(err, rpctypes.ErrGRPCTimeout):
		return c.waitsThroughOutage(ctx) || !c.policy.SeesOutage()
	}
	return isTransient(err)
}

// waitsThroughOutage reports whether the call goes on after etcd's request timeout. A deadline replaces that timeout, and a
// call that has queued would wait through an outage at a member too.
func (c *call) waitsThroughOutage(ctx context.Context) bool {
	_, hasDeadline := ctx.Deadline()
	return hasDeadline || c.hasQueued()
}

// hasQueued reports whether etcd has applied a write of the call.
func (c *call) hasQueued() bool { return c.queuedHeader != nil }

// hasReachedMember reports whether our policy has given some request of the call to a member. That is never so on a channel
// with another policy, where nothing is repeated.
func (c *call) hasReachedMember() bool { return c.policy != nil }

func (c *call) send(ctx context.Context, method string, req, reply message) error {
	return send.Unary(ctx, method, req, reply, c.channel, c.invoke, c.options...)
}

// sendToTheEnd is like [call.send], but waits for the response even after ctx has ended, if a member has the request by
// then. Only that response tells a call which revision of its key it may delete. Without it, a deadline shorter than
// the round trip would always leave a key in the queue.
func (c *call) sendToTheEnd(ctx context.Context, method string, req, reply message) error {
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var latest atomic.Pointer[inflight.Call]
	stop := context.AfterFunc(ctx, func() {
		if attempt := latest.Load(); attempt == nil || !attempt.WasSent() {
			cancel()
		}
	})
	defer stop()
	invoke := func(attemptCtx context.Context, method string, req, reply message, cc *grpc.ClientConn, opts ...grpc.CallOption) error {
		attempt, _ := inflight.CallOf(attemptCtx)
		if deadline, ok := ctx.Deadline(); ok {
			attempt.Timeout = time.Until(deadline) // The gate for writes has to know what the caller can afford.
		}
		if latest.Store(attempt); ctx.Err() != nil {
			cancel()
			return status.FromContextError(ctx.Err()).Err()
		}
		return c.invoke(attemptCtx, method, req, reply, cc, opts...)
	}
	return send.Unary(detached, method, req, reply, c.channel, invoke, c.options...)
}

// invoke is a grpc.UnaryInvoker that bypasses the interceptors, and notes where the request went.
func (c *call) invoke(ctx context.Context, method string, req, reply message, cc *grpc.ClientConn, opts ...grpc.CallOption) error {
	attempt, _ := inflight.CallOf(ctx)
	if txn, isTxn := req.(*pb.TxnRequest); isTxn {
		attempt.HarmlessIfLate = !recipe.CreatesKey(txn)
	}
	c.latestAttempt.Store(attempt)
	err := chain.Invoke(ctx, method, req, reply, cc, append(opts, grpc.Peer(&c.peer))...)
	if attempt.WasSent() {
		_, placed := attempt.LatestSend()
		c.policy = placed.Policy
	}
	return err
}

// noteResult reports a call that has failed or taken long. Waiting for a lock that is taken is neither, even if the caller
// gives up.
func (c *call) noteResult(ctx context.Context, took time.Duration, err error) {
	if c.hasWaited.Load() {
		if took = 0; err == nil || ctx.Err() != nil {
			return
		}
	}
	events.Call{
		Context: ctx, Kind: incident.Lock, Method: c.method, Latest: c.latestAttempt.Load(), Took: took, Err: err,
		ForGateway: send.OptionsOf(c.options).ForGateway(), HasLostItsLease: err == errSessionExpired || err == errNotLeader,
	}.Note()
}

// passOn sends the call itself to a member, which then runs etcd's own recipe. Both messages keep the fields that their
// types lack as unknown ones, so they pass unchanged.
func (c *call) passOn(ctx context.Context) (proto.Message, error) {
	request, response := &emptypb.Empty{}, &headerResponse{}
	request.ProtoReflect().SetUnknown(c.request)
	return response, c.send(ctx, c.method, request, response)
}
