package route

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// proposalDropped is etcd's error for a request that raft refused, as it does during a leader
	// transfer. Such a request is in no log.
	proposalDropped = "raft proposal dropped"

	// The pause between attempts starts at about the length of a leader transfer.
	firstRetryPause, maxRetryPause = 20 * time.Millisecond, 100 * time.Millisecond
	// retryLimit ends the retries of a call without a deadline. It is etcd's default request timeout.
	retryLimit = 7 * time.Second
)

// Unary is the interceptor for unary calls. It tells the policy what kind of request each call is.
// It repeats reads and logins, and writes only if they are certainly in no raft log.
func Unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if method == snapshotMethod {
		_ = invoke(ctx, method, req, reply, cc, opts...) // Pick answers it.
		return nil
	}
	r := classify(method, req)
	if IsProxied(opts) {
		r = r.forProxy(method)
	}
	if deadline, ok := ctx.Deadline(); ok && r.mutates() {
		r.timeout = time.Until(deadline)
	}
	id, identified := writeIDOf(req, reply)
	guarded := identified && r.mutates()
	if guarded && !unsettledWrites.begin(id) {
		return unanswered{errGivenUp}
	}
	sent, err := sendAttempts(ctx, r, method, req, reply, cc, invoke, opts)
	if guarded {
		unsettledWrites.end(id, sent && endsLikeAContext(err))
	}
	return err
}

// sendAttempts makes a call, and reports whether its last attempt was sent to a member.
func sendAttempts(ctx context.Context, r request, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts []grpc.CallOption) (sent bool, _ error) {
	var pauses backoff.BackOff
	var refusers Refusers
	for attempt := 0; ; attempt++ {
		c := newCall(ctx, r)
		c.attempt, c.required, c.refusers = attempt-len(refusers), requiredConn(opts), refusers
		err := invoke(c, method, req, reply, cc, opts...)
		if err == nil {
			c.observe(reply)
			c.succeeded()
			return true, nil
		}
		if errors.Is(err, errNeedsBarrier) {
			c.end(nil)
			if err := awaitQuorum(ctx, cc, invoke, opts); err != nil {
				return false, err
			}
			continue
		}
		moved := r.repeatable() && c.Err() != nil
		err = c.outcome(ctx, err)
		switch {
		case ctx.Err() != nil:
			return c.wasSent(), err
		case moved:
			RepeatedReads.Inc()
			continue
		case c.wasSent() && r.mayBeAheadOfMember(err):
			r.atNewest = true
			continue
		case IsProxied(opts) && c.required == nil && hidesRefusal(ctx, CallerOf(opts), err):
			var tryAnother bool
			if refusers, tryAnother = c.refused(refusers); tryAnother && r.mutates() {
				refusers, tryAnother = findMemberForWrite(ctx, refusers, cc, invoke, opts)
			}
			if !tryAnother {
				return c.wasSent(), err
			}
			continue
		case IsProxied(opts) && proxyRetries(c, err):
		case !c.wasSent(), !shouldRetry(method, r, err):
			return c.wasSent(), err
		}
		if pauses == nil {
			pauses = newRetryPauses(ctx)
		}
		if !pause(ctx, pauses) {
			return c.wasSent(), err
		}
	}
}

// shouldRetry reports whether to resend a request that failed at a member. clientv3 retries most
// reads itself, but treats every Txn and login as a write.
func shouldRetry(method string, r request, err error) bool {
	if rpctypes.ErrorDesc(err) == proposalDropped {
		return r.kind == write || r.kind == login || method == pb.KV_Compact_FullMethodName
	}
	readOnlyTxn := r.kind == read && method == pb.KV_Txn_FullMethodName
	return (readOnlyTxn || r.kind == login) && isTransient(err)
}

// isTransient reports whether another attempt may succeed. ErrNoLeader is left to the caller, who
// asked for it with clientv3.WithRequireLeader.
func isTransient(err error) bool {
	return status.Code(err) == codes.Unavailable && !errors.Is(err, rpctypes.ErrGRPCNoLeader)
}

// awaitQuorum holds a write until a member answers a linearizable read, however slowly, or until
// the prober sees a quorum again.
func awaitQuorum(ctx context.Context, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts []grpc.CallOption) error {
	pauses := newRetryPauses(ctx)
	for attempt := 0; ; attempt++ {
		c := newCall(ctx, request{kind: barrier})
		c.attempt = attempt
		err := invoke(c, pb.KV_Range_FullMethodName, barrierRead(), &pb.RangeResponse{}, cc, opts...)
		released := c.Err() != nil
		c.end(nil)
		switch m, _ := c.latestSend(); {
		case ctx.Err() != nil:
			return status.FromContextError(ctx.Err()).Err()
		case released:
			return nil
		case m == nil:
			return err
		case passedBarrier(err):
			m.barrierPassed.Store(new(time.Now()))
			return nil
		case !isTransient(err) || !pause(ctx, pauses):
			return err
		}
	}
}

func barrierRead() *pb.RangeRequest { return &pb.RangeRequest{Key: []byte(Name), CountOnly: true} }

// passedBarrier reports whether the member answered. etcd checks permissions after the read index,
// and any other refusal is best reported for the write itself.
func passedBarrier(err error) bool {
	code := status.Code(err)
	return code != codes.Unavailable && code != codes.DeadlineExceeded && code != codes.Canceled
}

func newRetryPauses(ctx context.Context) backoff.BackOff {
	limit := retryLimit
	if _, ok := ctx.Deadline(); ok {
		limit = 0
	}
	return backoff.NewExponentialBackOff(
		backoff.WithInitialInterval(firstRetryPause), backoff.WithMaxInterval(maxRetryPause), backoff.WithMaxElapsedTime(limit))
}

// pause waits for the next attempt and reports whether there is one.
func pause(ctx context.Context, pauses backoff.BackOff) bool {
	next := pauses.NextBackOff()
	return next != backoff.Stop && Sleep(ctx, next)
}

// Sleep waits for d, and reports false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
