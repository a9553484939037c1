package servershim

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v4"
)

// every runs step at once and then at each interval, until ctx ends.
func every(ctx context.Context, interval time.Duration, step func()) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		step()
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// retrySchedule times a periodic task that is retried sooner, with backoff, after a failure.
type retrySchedule struct {
	retries *backoff.ExponentialBackOff
	next    time.Time
	resumed time.Time // When the attempts last continued after a pause, in which one was overdue by twice suspicionInterval.
}

func newRetrySchedule(firstRetry, period time.Duration) *retrySchedule {
	return &retrySchedule{retries: backoff.NewExponentialBackOff(backoff.WithInitialInterval(firstRetry),
		backoff.WithMaxInterval(period), backoff.WithMaxElapsedTime(0))}
}

func (r *retrySchedule) due() bool { return !time.Now().Before(r.next) }

func (r *retrySchedule) record(succeeded bool) {
	if time.Since(r.next) > 2*suspicionInterval {
		r.resumed = time.Now()
	}
	wait := r.retries.NextBackOff()
	if succeeded {
		r.retries.Reset()
		wait = r.retries.MaxInterval
	}
	r.next = time.Now().Add(wait)
}

func (r *retrySchedule) bringForward(latest time.Time) {
	if latest.Before(r.next) {
		r.next = latest
	}
}
