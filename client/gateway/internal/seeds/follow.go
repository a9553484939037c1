package seeds

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v4"
)

// srvInterval is how often SRV records are read again.
const srvInterval = 30 * time.Second

// Follow sends the seeds whenever the SRV records have changed, until ctx ends. It returns at once if the source has none.
func (s Source) Follow(ctx context.Context, current List, changed chan<- List, log *slog.Logger) {
	for s.SRVDomain != "" {
		select {
		case <-time.After(srvInterval):
		case <-ctx.Done():
			return
		}
		seeds, err := s.retrySRV(ctx, log)
		if err != nil || slices.Equal(seeds, current) {
			continue
		}
		log.Info("the SRV records have changed", "endpoints", seeds.Addresses())
		select {
		case changed <- seeds:
			current = seeds
		case <-ctx.Done():
		}
	}
}

// retrySRV fails only when ctx ends, and logs only the first failure.
func (s Source) retrySRV(ctx context.Context, log *slog.Logger) (List, error) {
	pauses := backoff.NewExponentialBackOff(backoff.WithInitialInterval(time.Second), backoff.WithMaxInterval(srvInterval), backoff.WithMaxElapsedTime(0))
	logged := false
	return backoff.RetryNotifyWithData(s.lookUpSRV, backoff.WithContext(pauses, ctx), func(err error, _ time.Duration) {
		if !logged {
			log.Warn("cannot read the SRV records, keeping the known members", "error", err)
		}
		logged = true
	})
}
