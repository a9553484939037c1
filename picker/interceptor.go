package picker

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/lock"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/download"
	"github.com/quorumwise/quorumwise/picker/internal/stream/election"
	"github.com/quorumwise/quorumwise/picker/internal/stream/lease"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/stream/watch"
)

// Unary is the [grpc.UnaryClientInterceptor] that the policy needs. It classifies each request, so that the policy can
// choose a member for it. It retries reads and Authenticate calls when their member fails. It retries a write only if
// the failed attempt certainly had no effect, because writes are not idempotent. [Config.BindProxy] adds some lease calls.
//
// Unary does not forward the Lock, Unlock, Campaign and Resign RPCs to a member. It implements them with transactions,
// reads and watches, which can fail over.
func Unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	opts, first := interceptOnce(cc, opts)
	switch {
	case !first:
		return invoke(ctx, method, req, reply, cc, opts...)
	case lock.Answers(method):
		return interceptLock(ctx, chain.Call{Method: method, Request: req, Reply: reply, Channel: cc, Next: invoke, Options: opts})
	}
	if txn, isTxn := req.(*pb.TxnRequest); isTxn {
		if err := lock.AwaitWithdrawals(ctx, cc, txn); err != nil {
			return err
		}
	}
	return send.Unary(ctx, method, req, reply, cc, invoke, opts...)
}

// Stream returns the stream interceptor that the policy needs. Create one for each client. When a member fails, the
// interceptor moves its watch, lease keepalive and election Observe streams to another member. It lets the policy
// cancel other streams, such as a snapshot download, without closing their connection.
func Stream() grpc.StreamClientInterceptor {
	watches := &watch.Interceptor{}
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		opts, first := interceptOnce(cc, opts)
		opener := func(ctx context.Context) (grpc.ClientStream, error) { return open(ctx, desc, cc, method, opts...) }
		config := send.StreamConfig{Method: method, Open: opener, Options: send.OptionsOf(opts)}
		switch {
		case !first:
			return opener(ctx)
		case method == pb.Watch_Watch_FullMethodName:
			return watches.Intercept(ctx, desc, cc, method, open, opts...)
		case method == pb.Lease_LeaseKeepAlive_FullMethodName:
			return lease.Open(ctx, opener, reopen.NewClient(ctx, reopen.Renewals, cc, config.Options))
		case method == rpc.ObserveMethod:
			return election.Open(ctx, config, reopen.NewClient(ctx, reopen.Observe, cc, config.Options))
		}
		return download.Open(ctx, config)
	}
}

// OutcomeUnknown reports whether a write for which [Unary] has returned err may have been applied, or may still be.
// client.OutcomeUnknown gives the same result, and explains how to retry such a write.
func OutcomeUnknown(err error) bool { return rpc.OutcomeUnknown(err) }

// interceptedOption marks a call that one of our interceptors on a channel has taken on.
type interceptedOption struct {
	grpc.EmptyCallOption
	channel *grpc.ClientConn
}

// interceptOnce lets only the first of our interceptors in a chain act. It returns the options to call on with.
func interceptOnce(cc *grpc.ClientConn, opts []grpc.CallOption) (next []grpc.CallOption, first bool) {
	bound := 0
	for _, o := range opts {
		if _, ok := o.(bindingOption); ok {
			bound++
		} else if o == (interceptedOption{channel: cc}) {
			return opts, false
		}
	}
	if bound > 1 {
		opts = append(slices.Clip(opts), interceptedOption{channel: cc})
	}
	return opts, true
}
