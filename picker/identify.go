package picker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/membership"
)

const (
	identifyTimeout  = 3 * time.Second
	maxIdentifyDelay = 2 * time.Second
)

// identification asks who answers on one data connection.
type identification struct {
	cancel context.CancelFunc
	who    atomic.Pointer[membership.Report] // empty after a failed attempt
}

// result returns false until the first attempt has ended. The receiver may be nil.
func (i *identification) result() (membership.Report, bool) {
	if i == nil || i.who.Load() == nil {
		return membership.Report{}, false
	}
	return *i.who.Load(), true
}

// run asks until the member answers or ctx ends, and calls changed after each attempt.
func (i *identification) run(ctx context.Context, ready balancer.Picker, changed func()) {
	picked, err := ready.Pick(balancer.PickInfo{Ctx: ctx})
	if err != nil {
		return // The connection has ended, and the next one gets its own identification.
	}
	producer, release := picked.SubConn.GetOrBuildProducer(subConnCaller{})
	defer release()
	delays := backoff.NewExponentialBackOff(backoff.WithMaxInterval(maxIdentifyDelay), backoff.WithMaxElapsedTime(0))
	_ = backoff.Retry(func() error {
		attempt, cancel := context.WithTimeout(ctx, identifyTimeout)
		defer cancel()
		who, err := membership.Identify(attempt, producer.(grpc.ClientConnInterface))
		i.who.Store(&who)
		changed()
		return err
	}, backoff.WithContext(delays, ctx))
}

// subConnCaller is gRPC's way for a balancer to make calls on one particular connection.
type subConnCaller struct{}

// Build implements balancer.ProducerBuilder.
func (subConnCaller) Build(conn any) (balancer.Producer, func()) { return conn, func() {} }
