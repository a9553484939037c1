// Package send is for the picker, and makes the attempts of a call, for package route to place and end.
//
//	unary.go     the attempts of a unary call
//	retry.go     which attempt is followed by another; pause.go has the backoff
//	leases.go    which lease calls of the gateway are safe to repeat
//	refusal.go   trying another member after one has rejected the token
//	resend.go    keeping clientv3 from resending a write that an interceptor has timed out
//	outcome.go   which error the caller sees; sendlimit.go marks that of a request which is too large
//	events.go    which calls are reported to the log; retried.go joins clientv3's retries to their first call
//	stream.go    one gRPC stream that the policy tracks; progress.go shares its progress replies
//	opening.go   leaving a member while gRPC waits for room on its connection
//	options.go   what the gateway's calls need beyond those of clientv3
package send

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// RepeatedReads counts for all clients of the process.
var RepeatedReads = prometheus.NewCounter(prometheus.CounterOpts{
	Name: "quorumwise_client_repeated_reads_total",
	Help: "Reads that were repeated because their member became suspect.",
})

// response is any of etcd's.
type response interface{ GetHeader() *pb.ResponseHeader }

// Unary is the interceptor for unary calls. It tells the policy what kind of request each call is.
// It repeats the attempts for which [decide] says so.
func Unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if method == rpc.QueryMethod {
		_ = invoke(ctx, method, req, reply, cc, opts...) // Pick answers it.
		return nil
	}
	u := unaryCall{method: method, req: req, reply: reply, cc: cc, invoke: invoke, opts: opts, options: OptionsOf(opts)}
	r := rpc.Classify(method, req)
	if u.options.ForGateway() {
		r = r.Monotonic(method)
	}
	r.HarmlessIfLate = r.HarmlessIfLate || u.options.Leases.isSafeToRepeat(req)
	if deadline, ok := ctx.Deadline(); ok {
		r.Timeout = time.Until(deadline)
	}
	id, identified := writeIDOf(req, reply)
	u.began = time.Now()
	if identified {
		u.began, u.isRetry = retryable.onCall(id, u.began)
	}
	guarded := identified && r.Mutates()
	if guarded && !unsettledWrites.begin(id) {
		return refuseResend(incident.Write)
	}
	u.options.Leases.noteRequest(req)
	sent, err := u.sendAttempts(ctx, r)
	if err == nil {
		u.options.Leases.noteSuccess(req, reply)
	}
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
	isRetry    bool      // clientv3 has sent this call before, see [retryableCalls].
	began      time.Time // When the application made the call, before any such retry.
}

// sendAttempts makes a call, and reports whether its last attempt was sent to a member.
func (u *unaryCall) sendAttempts(ctx context.Context, r rpc.Request) (sent bool, _ error) {
	var paced Pauses
	var refusers inflight.Refusers
	for attempt := 0; ; attempt++ {
		c := inflight.NewCall(ctx, r)
		c.Attempt, c.Required, c.Refusers = attempt-len(refusers), RequiredConn(u.opts), refusers
		c.Caller = u.options.Caller
		err := u.invoke(c, u.method, u.req, u.reply, u.cc, u.opts...)
		latest, repeats := u.release(ctx, c, err), true
		step := decide(latest, u.options)
		switch step {
		case returnResult:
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
			u.noteResult(ctx, c, latest)
			return latest.sent, latest.err
		}
		events.Repetition(c, u.method, latest.err, step.String(), attempt == 0 && !u.isRetry)
	}
}

// release ends an attempt for which gRPC has returned err, and describes it.
func (u *unaryCall) release(ctx context.Context, c *inflight.Call, err error) result {
	conn, placed := c.LatestSend()
	r := result{Request: c.Request, method: u.method, sent: conn != nil, needsItsConn: c.Required != nil}
	if err == nil {
		header := headerOf(u.reply)
		c.Observe(header)
		c.Succeeded()
		if conn != nil && c.ShowsQuorum() {
			conn.NoteReadSize(rpc.ResponseSize(u.reply))
		}
		r.oldTerm = c.IsFromOldTerm(header)
		return r
	}
	wasEnded := c.Err() != nil
	r.err = outcome(ctx, c, markIfAboveSendLimit(err, u.req, u.opts))
	r.ended = wasEnded && r.err != inflight.ErrTokenRejected // That error stands for the answer of the member.
	r.callerGaveUp = ctx.Err() != nil
	_, hasDeadline := ctx.Deadline()
	r.timedOut = !hasDeadline && time.Since(placed.Started) >= rpc.RequestTimeout
	r.outage = placed.SeesOutage()
	r.callerLogsIn = u.options.ForGateway() && logsInByItself(ctx, u.options.Caller)
	r.generatedID = u.options.Leases.isSafeToRepeat(u.req)
	return r
}

// headerOf returns nil if the reply is not one of etcd's.
func headerOf(reply message) *pb.ResponseHeader {
	if r, hasHeader := reply.(response); hasHeader {
		return r.GetHeader()
	}
	return nil
}

// quorumRead makes a read with the metadata and the options of the call.
func (u *unaryCall) quorumRead(c *inflight.Call) error {
	return u.invoke(c, pb.KV_Range_FullMethodName, rpc.QuorumRead(), &pb.RangeResponse{}, u.cc, u.opts...)
}
