package lock

import (
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// call is one call of the application, for which we make several requests. It belongs to one goroutine.
type call struct {
	method  string
	request []byte
	channel *grpc.ClientConn
	options []grpc.CallOption

	// leaderMode applies to the next request. As with etcd's own RPCs, a caller who requires a leader needs one only
	// when the call begins.
	leaderMode rpc.LeaderMode
	// policy has placed the latest request. It is nil if the channel has another policy than ours.
	policy inflight.Policy
	// afterFailedWatch keeps the call from reading the queue in a tight loop while its watches fail at once.
	afterFailedWatch send.Pauses
	// queuedHeader is that of the first write that was applied, and latestHeader that of the latest response.
	queuedHeader, latestHeader *pb.ResponseHeader
}

func newCall(ctx context.Context, outer chain.Call, request []byte) *call {
	return &call{
		method: outer.Method, request: request, channel: outer.Channel, leaderMode: rpc.LeaderModeOf(ctx),
		options: slices.DeleteFunc(slices.Clone(outer.Options), isForOuterCallOnly), afterFailedWatch: send.Pauses{Endless: true},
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

// run takes a machine to its result. It calls beforeWait whenever the machine waits for its turn.
func (c *call) run(ctx context.Context, machine recipe.Machine, beforeWait func()) (recipe.Result, error) {
	for {
		switch step := machine.Next().(type) {
		case recipe.Result:
			return step, nil
		case recipe.Write:
			response, err := request[pb.TxnResponse](ctx, c, pb.KV_Txn_FullMethodName, step.Request)
			if err != nil {
				return 0, err
			}
			if c.latestHeader = response.GetHeader(); response.GetSucceeded() && c.queuedHeader == nil {
				c.queuedHeader = response.GetHeader()
			}
			machine.OnWrite(response)
		case recipe.Read:
			if step.After != nil {
				beforeWait()
				c.awaitDeletion(ctx, step.After)
			}
			response, err := request[pb.RangeResponse](ctx, c, pb.KV_Range_FullMethodName, step.Request)
			if err != nil {
				return 0, err
			}
			c.latestHeader = response.GetHeader()
			machine.OnRead(response)
		}
	}
}

// request sends a request that is safe to repeat, until etcd answers or refuses it, or ctx ends.
//
// Without a deadline, it also gives up when etcd's request timeout has passed, as a member would. A call that has
// queued goes on even then, because it would wait through an outage at a member too.
func request[Response any](ctx context.Context, c *call, method string, message proto.Message) (*Response, error) {
	_, hasDeadline := ctx.Deadline()
	paced := send.Pauses{Endless: hasDeadline || c.queuedHeader != nil}
	for {
		response := new(Response)
		err := send.Unary(c.leaderMode.Replace(ctx), method, message, response, c.channel, c.invoke, c.options...)
		c.leaderMode = rpc.AwaitLeader
		hasTimedOut := !paced.Endless && errors.Is(err, rpctypes.ErrGRPCTimeout)
		if err == nil || hasTimedOut || !isTransient(err) || !paced.Wait(ctx) {
			return response, err
		}
	}
}

// invoke is a grpc.UnaryInvoker that bypasses the interceptors, and notes the policy.
func (c *call) invoke(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, opts ...grpc.CallOption) error {
	err := chain.Invoke(ctx, method, req, reply, cc, opts...)
	if attempt, tracked := inflight.CallOf(ctx); tracked {
		_, placed := attempt.LatestSend()
		c.policy = placed.Policy
	}
	return err
}

// passOn sends the call itself to a member, which then runs etcd's own recipe.
func (c *call) passOn(ctx context.Context) (proto.Message, error) {
	request, response := &emptypb.Empty{}, &headerResponse{}
	request.ProtoReflect().SetUnknown(c.request)
	return response, send.Unary(ctx, c.method, request, response, c.channel, chain.Invoke, c.options...)
}
