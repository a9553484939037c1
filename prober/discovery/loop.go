package discovery

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
	"github.com/quorumwise/quorumwise/prober/internal/blame"
)

// loop repeats the survey for all handles with one configuration.
type loop struct {
	config    Config
	logger    *slog.Logger // It never blocks.
	flushLog  func()
	cancel    context.CancelFunc
	running   sync.WaitGroup
	refresh   chan struct{}
	search    chan membership.ID          // a leader to which the plan has no route
	published atomic.Pointer[publication] // written only by run
}

// publication is an immutable state of a loop.
type publication struct {
	plan     plan
	result   *Result
	notes    []note
	outdated chan struct{}
}

func startLoop(c Config, initial plan) *loop {
	ctx, cancel := context.WithCancel(context.Background())
	l := &loop{config: c, cancel: cancel, refresh: make(chan struct{}, 1), search: make(chan membership.ID, 1)}
	l.published.Store(&publication{plan: initial, result: initial.result(c.Endpoints), outdated: make(chan struct{})})
	l.logger, l.flushLog = incident.NonBlocking(c.Logger)
	l.running.Go(func() { l.run(ctx, initial) })
	return l
}

func (l *loop) run(ctx context.Context, current plan) {
	if !l.config.needsSurvey() {
		l.publish(current, unsurveyedWarnings(l.config), nil)
		return
	}
	pace, due := newPace(), time.NewTimer(l.config.firstDelay(current))
	defer due.Stop()
	var suspected blame.Ledger
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.refresh:
			if wait, sooner := pace.onFailure(time.Now()); sooner {
				due.Reset(wait)
			}
		case leader := <-l.search:
			if wait, sooner := pace.onMissingLeader(time.Now(), leader); sooner {
				due.Reset(wait)
			}
		case <-due.C:
			began := time.Now()
			found := survey(ctx, l.config, current, pace.settled)
			if ctx.Err() != nil {
				return
			}
			current = found.plan()
			l.logFirstFailure(found, suspected)
			suspected = suspected.Update(began, found.suspicions())
			warnings, notes := found.confirmedBy(suspected)
			l.publish(current, warnings, notes)
			due.Reset(pace.shorten(time.Now(), pace.onSurvey(found), current, suspected))
		}
	}
}

// logFirstFailure says at once why an endpoint does not answer, and blames nothing. A short-lived client would not see the warning.
func (l *loop) logFirstFailure(found *findings, earlier blame.Ledger) {
	for _, w := range found.warnings() {
		_, known := earlier[string(w.Cause)]
		if w.Cause == CauseDiscoveryFailed && !known && !found.isCertain(w.Cause) {
			address := l.config.Endpoints[0].Address
			problem := found.sites[address].problem
			if hasAnswered := l.published.Load().result.Cluster != 0; hasAnswered {
				problem = problem.AfterSuccess()
			}
			reason := cmp.Or(problem.String(), w.Detail)
			l.logger.Info("quorumwise: discovery keeps trying", "endpoint", address, "reason", reason)
		}
	}
}

// publish logs what is new, and wakes the users if the result has changed.
func (l *loop) publish(p plan, warnings []prober.Warning, notes []note) {
	old := l.published.Load()
	next := &publication{plan: p, result: p.result(l.config.Endpoints), notes: notes, outdated: make(chan struct{})}
	next.result.Warnings = warnings
	l.logChanges(old, next)
	if next.result.equal(old.result) {
		next.result, next.outdated = old.result, old.outdated
	} else {
		defer close(old.outdated)
	}
	l.published.Store(next)
}

func (l *loop) logChanges(old, next *publication) {
	for _, note := range next.notes {
		if !slices.Contains(old.notes, note) {
			l.logger.Warn("quorumwise: discovery skipped an address", "detail", note.text)
		}
	}
	if !slices.Equal(old.result.Endpoints, next.result.Endpoints) {
		l.logger.Info("quorumwise: discovered etcd members", "endpoints", describe(l.config.Endpoints), "members", describe(next.result.Endpoints))
	}
	for _, w := range next.result.Warnings {
		if !slices.ContainsFunc(old.result.Warnings, func(known prober.Warning) bool { return known.Cause == w.Cause }) {
			l.logger.Warn("quorumwise: "+w.Detail, "cause", w.Cause, "remedy", w.Remedy)
		}
	}
}

func (r *Result) equal(other *Result) bool {
	sameWarnings := slices.Equal(r.Warnings, other.Warnings) && (r.Warnings == nil) == (other.Warnings == nil)
	return r.Cluster == other.Cluster && slices.Equal(r.Endpoints, other.Endpoints) &&
		slices.Equal(r.Fallback, other.Fallback) && sameWarnings
}
