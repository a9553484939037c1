package send

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// The pause between attempts starts at about the length of a leader transfer.
const firstRetryPause, maxRetryPause = 20 * time.Millisecond, 100 * time.Millisecond

// pauses paces the attempts of one call. The zero value is ready for use.
type pauses struct{ backoff backoff.BackOff }

// wait reports whether there is another attempt. Without a deadline, they end after etcd's request timeout.
func (p *pauses) wait(ctx context.Context) bool {
	if p.backoff == nil {
		limit := rpc.RequestTimeout
		if _, ok := ctx.Deadline(); ok {
			limit = 0
		}
		p.backoff = backoff.NewExponentialBackOff(
			backoff.WithInitialInterval(firstRetryPause), backoff.WithMaxInterval(maxRetryPause), backoff.WithMaxElapsedTime(limit))
	}
	next := p.backoff.NextBackOff()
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
