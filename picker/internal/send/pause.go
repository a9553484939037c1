package send

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v4"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// The pause between attempts starts at about the length of a leader transfer.
const firstRetryPause, maxRetryPause = 20 * time.Millisecond, 100 * time.Millisecond

// Pauses paces the attempts of one call. The zero value is ready for use.
type Pauses struct {
	// Endless lets the attempts of a call without a deadline go on. Otherwise they end after etcd's request timeout.
	Endless bool

	backoff backoff.BackOff
}

// Wait makes the next pause, and reports whether there is another attempt.
func (p *Pauses) Wait(ctx context.Context) bool {
	if p.backoff == nil {
		limit := rpc.RequestTimeout
		if _, ok := ctx.Deadline(); ok || p.Endless {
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
