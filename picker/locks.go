package picker

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/lock"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// LastOptions returns dial options to pass after all of the application's interceptors. They are only an optimization.
// Without them, an interceptor after [Unary] adds overhead to each Lock, Unlock, Campaign and Resign RPC.
func LastOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithDefaultCallOptions(answeredLastOption{}), grpc.WithChainUnaryInterceptor(answerLocksLast)}
}

// answeredLastOption tells [Unary] that the channel has [answerLocksLast].
type answeredLastOption struct{ grpc.EmptyCallOption }

// interceptLock is the part of [Unary] for the calls that package lock answers.
func interceptLock(ctx context.Context, c chain.Call) error {
	if c.HasHandler() {
		return c.PassOn(ctx)
	}
	return send.WithoutResend(c.Request, c.Reply, func() error {
		if slices.Contains(c.Options, grpc.CallOption(answeredLastOption{})) {
			return c.PassOn(ctx)
		}
		return lock.Answer(ctx, c)
	})
}

func answerLocksLast(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if !lock.Answers(method) {
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	return lock.Answer(ctx, chain.Call{Method: method, Request: req, Reply: reply, Channel: cc, Next: invoke, Options: opts})
}
