package conns

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

const (
	// servingWait is how long the other members have to say SERVING, after one has said something else. They may be
	// distant or briefly stalled.
	servingWait = 2 * time.Second
	// servingRetry is how often a waiting health check looks for new connections, and repeats the attempts that were lost.
	servingRetry = 50 * time.Millisecond
	// servingLinger is how long a check may go on when its answer is no longer needed. etcd logs a warning if a call is
	// cancelled just as it responds, which the slower members would otherwise do all day.
	servingLinger = 500 * time.Millisecond
)

var errNoHealthAnswer = status.Error(codes.Unavailable, "quorumwise: no member of etcd answers the gateway's health check")

// CheckServing is the gateway's interceptor for a gRPC health check of the empty service name, which stands for the whole
// server. The gateway can serve while any member does, so the first SERVING is the answer.
func CheckServing(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	request, isRequest := req.(*healthpb.HealthCheckRequest)
	response, isResponse := reply.(*healthpb.HealthCheckResponse)
	if !isRequest || !isResponse || request.GetService() != "" {
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	answer := bestServingAnswer(ctx, cc)
	response.Status = answer.status
	return answer.err
}

// servingAnswer is the result of a health check on one connection.
type servingAnswer struct {
	from   balancer.Picker
	status healthpb.HealthCheckResponse_ServingStatus
	err    error
}

// isLost reports whether the check has failed without an answer from its member, as when the connection breaks.
func (a servingAnswer) isLost() bool {
	return rpc.EndsLikeAContext(a.err) || rpc.IsTransient(a.err) && !rpc.IsFromLearner(a.err)
}

// bestServingAnswer prefers SERVING to another status, and that to an error. While no member answers, it waits for as long
// as etcd would for a request, so that a stall or a quick restart of the cluster fails nothing.
func bestServingAnswer(ctx context.Context, channel *grpc.ClientConn) servingAnswer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	answers := make(chan servingAnswer)
	asked, answered := make(map[balancer.Picker]bool), make(map[balancer.Picker]bool)
	isUnanswered := func(conn balancer.Picker) bool { return !answered[conn] }
	best, timeout, retry := servingAnswer{err: errNoHealthAnswer}, time.After(rpc.RequestTimeout), time.Tick(servingRetry)
	for {
		reach := route.ReachOf(ctx, channel)
		switch {
		case ctx.Err() != nil:
			return servingAnswer{err: status.FromContextError(ctx.Err()).Err()}
		case reach.Stranded:
			return servingAnswer{err: inflight.ErrNoMember}
		case len(answered) > 0 && !reach.Connecting && !slices.ContainsFunc(reach.Connections, isUnanswered):
			return best
		}
		for _, conn := range reach.Connections {
			if !asked[conn] {
				asked[conn] = true
				go askServing(ctx, conn, answers)
			}
		}
		select {
		case answer := <-answers:
			if answer.status == healthpb.HealthCheckResponse_SERVING {
				return answer
			}
			if len(answered) == 0 {
				timeout = time.After(servingWait)
			}
			answered[answer.from] = true
			if best.err != nil {
				best = answer
			}
		case <-timeout:
			return best
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// askServing delivers the answer of one member, unless ctx ends first. It returns at most servingLinger after that.
func askServing(ctx context.Context, ready balancer.Picker, answers chan<- servingAnswer) {
	lingering, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(servingLinger, cancel) })()
	for ctx.Err() == nil {
		answer := servingAnswer{from: ready}
		callDirectly(ready, func(conn grpc.ClientConnInterface) {
			response, err := healthpb.NewHealthClient(conn).Check(lingering, &healthpb.HealthCheckRequest{})
			answer.status, answer.err = response.GetStatus(), err
		})
		if !answer.isLost() {
			select {
			case answers <- answer:
			case <-ctx.Done():
			}
			return
		}
		select {
		case <-time.After(servingRetry):
		case <-ctx.Done():
		}
	}
}
