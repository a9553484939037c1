package scenario

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

const (
	// restingBeatInterval is how often the observer writes while the applications rest, unless the plan is quiet.
	restingBeatInterval = 5 * time.Second
	// burstBeforeFault is how long the applications work between a rest and a fault that hits them at work.
	burstBeforeFault = time.Second
)

// rest spends some time in rests and bursts. Afterwards the applications work again, or go on resting.
func (r *run) rest(ctx context.Context, d time.Duration, goOn bool) {
	if r.pace == nil {
		return
	}
	if d > 0 {
		r.note(fmt.Sprint("the applications rest for ", d))
		r.observer.attentive.Store(false)
		r.pace.RestFor(ctx, d, r.scenario.plan.Bursts)
	}
	r.observer.attentive.Store(!r.scenario.plan.Quiet)
	switch wasResting := r.resting || d > 0; {
	case goOn:
		r.pace.Rest()
	case wasResting:
		r.note("the applications work")
		r.pace.Resume()
		clock.Sleep(ctx, burstBeforeFault)
	}
	r.resting = goOn
}

// pause waits for the observer's next write, and returns false if there is none.
func (o *observer) pause(ctx context.Context) bool {
	began := time.Now()
	clock.Sleep(ctx, o.interval)
	for ctx.Err() == nil && !o.attentive.Load() && (o.quiet || time.Since(began) < restingBeatInterval) {
		interval, cancel := context.WithTimeout(ctx, beatInterval)
		working := o.pace.AwaitWork(interval)
		cancel()
		if working {
			break
		}
	}
	return ctx.Err() == nil
}
