// Package send makes the attempts of a call, for package route to place and end.
//
//	unary.go     the attempts of a unary call
//	retry.go     which failure is followed by another attempt; pause.go has the backoff
//	refusal.go   trying another member after one has rejected the token
//	resend.go    keeping clientv3 from resending a write that an interceptor has timed out
//	outcome.go   which error the caller sees
//	stream.go    one gRPC stream that the policy tracks; progress.go shares its progress replies
//	options.go   what the gateway's calls need beyond those of clientv3
package send

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// RepeatedReads counts for all clients of the process.
var RepeatedReads = prometheus.NewCounter(prometheus.CounterOpts{
	Name: "quorumwise_client_repeated_reads_total",
	Help: "Reads that were repeated because their member became suspect.",
})

// response is any of etcd's.
type response interface{ GetHeader() *pb.ResponseHeader }

// Unary is the interceptor for unary calls. It tells the policy what kind of request each call is.
// It repeats reads and logins, and writes only if they are certainly in no raft log.
func Unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if method == rpc.QueryMethod {
		_ = invoke(ctx, method, req, reply, cc, opts...) // Pick answers it.
		return nil
	}
	u := unaryCall{method: method, req: req, reply: reply, cc: cc, invoke: invoke, opts: opts, options: OptionsOf(opts)}
	r := rpc.Classify(method, req)
	if u.options.MonotonicReads {
		r = r.Monotonic(method)
	}
	if deadline, ok := ctx.Deadline(); ok && r.Mutates() {
		r.Timeout = time.Until(deadline)
	}
	id, identified := writeIDOf(req, reply)
	guarded := identified && r.Mutates()
	if guarded && !unsettledWrites.begin(id) {
		return unanswered{errGivenUp}
	}
	sent, err := u.sendAttempts(ctx, r)
	if guarded {
		unsettledWrites.end(id, sent && rpc.EndsLikeAContext(err))
	}
	return err
}

// unaryCall is what all attempts of a call have in common.
type unaryCall struct {
	method     string
	req, reply any
	cc         *grpc.ClientConn
	invoke     grpc.UnaryInvoker
	opts       []grpc.CallOption
	options    Options
}

// sendAttempts makes a call, and reports whether its last attempt was sent to a member.
func (u *unaryCall) sendAttempts(ctx context.Context, r rpc.Request) (sent bool, _ error) {
	var paced Pauses
	var refusers inflight.Refusers
	for attempt := 0; ; attempt++ {
		c := inflight.NewCall(ctx, r)
		c.Attempt, c.Required, c.Refusers = attempt-len(refusers), RequiredConn(u.opts), refusers
		c.Caller = CallerOf(u.opts)
		err := u.invoke(c, u.method, u.req, u.reply, u.cc, u.opts...)
		if err == nil {
			var repeats bool
			if refusers, repeats = u.takeResponse(c); repeats {
				continue
			}
			return true, nil
		}
		f, repeats := u.failureOf(ctx, c, err), true
		switch decide(f, u.options) {
		case returnError:
			repeats = false
		case repeatAtOnce:
			RepeatedReads.Inc()
		case repeatAfterPause:
			repeats = paced.Wait(ctx)
		case repeatAtNewestMember:
			r.AtNewest = true
		case repeatAtOtherMember:
			refusers, repeats = findOtherMember(ctx, c, u.quorumRead)
		}
		if !repeats {
			return f.sent, f.err
		}
	}
}

// takeResponse releases an attempt that has succeeded. If it was a read for a client of the gateway, and shows an old raft
// term, another member has to repeat it.
func (u *unaryCall) takeResponse(c *inflight.Call) (_ inflight.Refusers, repeats bool) {
	var header *pb.ResponseHeader
	if r, hasHeader := u.reply.(response); hasHeader {
		header = r.GetHeader()
	}
	c.Observe(header)
	c.Succeeded()
	suitsAnyMember := c.Kind == rpc.Read && !c.OfMember && c.Required == nil
	if u.options.MonotonicReads && suitsAnyMember && c.IsFromOldTerm(header) {
		return c.Refused(c.Refusers)
	}
	return nil, false
}

// failureOf releases an attempt that has failed, and describes it.
func (u *unaryCall) failureOf(ctx context.Context, c *inflight.Call, err error) failure {
	conn, placed := c.LatestSend()
	_, hasDeadline := ctx.Deadline()
	f := failure{Request: c.Request, method: u.method, sent: conn != nil, ended: c.Err() != nil}
	f.err = outcome(ctx, c, err)
	f.ended = f.ended && f.err != inflight.ErrTokenRejected // That stands for the answer of the member.
	f.callerGaveUp = ctx.Err() != nil
	f.timedOut = f.sent && !hasDeadline && time.Since(placed.Started) >= rpc.RequestTimeout
	lacksToken := u.options.TryOtherMembers && hidesRefusal(ctx, CallerOf(u.opts), f.err)
	lacksLeader := c.Repeatable() && c.MayFindLeaderElsewhere(f.err) // The gate does that for writes.
	f.refused = c.Required == nil && (lacksToken || lacksLeader)
	return f
}

// quorumRead makes a read with the metadata and the options of the call.
func (u *unaryCall) quorumRead(c *inflight.Call) error {
	return u.invoke(c, pb.KV_Range_FullMethodName, rpc.QuorumRead(), &pb.RangeResponse{}, u.cc, u.opts...)
}
