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
	"github.com/quorumwise/quorumwise/prober/incident"
	"github.com/quorumwise/quorumwise/prober/internal/startup"
	"github.com/quorumwise/quorumwise/prober/warn"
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

	hasFoundMembers bool // used only by run
}

// publication is an immutable state of a loop.
type publication struct {
	plan      plan
	result    *Result
	suspected board
	outdated  chan struct{}
}

func startLoop(c Config, initial plan, suspected board) *loop {
	ctx, cancel := context.WithCancel(context.Background())
	l := &loop{config: c, cancel: cancel, refresh: make(chan struct{}, 1), search: make(chan membership.ID, 1)}
	l.published.Store(&publication{plan: initial, result: initial.result(c.Endpoints), suspected: suspected, outdated: make(chan struct{})})
	l.logger, l.flushLog = incident.NonBlocking(c.Logger)
	l.running.Go(func() { l.run(ctx, initial, suspected) })
	return l
}

func (l *loop) run(ctx context.Context, current plan, suspected board) {
	if !l.config.needsSurvey() {
		l.publish(time.Now(), current, &suspected, warn.Certain(unsurveyedWarnings(l.config)...))
		return
	}
	pace, due := newPace(), time.NewTimer(l.config.firstDelay(current))
	defer due.Stop()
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
			if found.hasFailed() && !suspected.InOutage && !found.isCertain(CauseDiscoveryFailed) {
				l.logFirstFailure(found)
			}
			suspected.InOutage = found.hasFailed()
			l.publish(began, current, &suspected, found.suspicions())
			due.Reset(pace.shorten(time.Now(), pace.onSurvey(found), current, suspected))
		}
	}
}

// logFirstFailure says at once why an endpoint does not answer, and blames nothing. A short-lived client would not see the warning.
func (l *loop) logFirstFailure(found *findings) {
	address := l.config.Endpoints[0].Address
	problem := found.sites[address].problem
	if hasAnswered := l.published.Load().result.Cluster != 0; hasAnswered {
		problem = problem.AfterSuccess()
	}
	l.logger.Info("quorumwise: discovery keeps trying", "endpoint", address, "reason", cmp.Or(problem.String(), found.warnings()[0].Detail),
		"event", "discovery_retries")
}

// logMembers says that the members have changed. Finding them for the first time is part of every start.
func (l *loop) logMembers(next *Result) {
	level := slog.LevelInfo
	if !l.hasFoundMembers {
		level = startup.LogLevel(l.config.Logger)
	}
	l.hasFoundMembers = true
	l.logger.Log(context.Background(), level, "quorumwise: discovered etcd members",
		"endpoints", describe(l.config.Endpoints), "members", describe(next.Endpoints), "event", "members_discovered")
}

// publish puts the findings on the board, logs what is new, and wakes the users if the result has changed.
func (l *loop) publish(now time.Time, p plan, suspected *board, findings []finding) {
	old, changes := l.published.Load(), suspected.Update(now, findings...)
	next := &publication{plan: p, result: p.result(l.config.Endpoints), suspected: *suspected, outdated: make(chan struct{})}
	if slices.ContainsFunc(findings, func(f finding) bool { return !isNote(f.Warning) }) {
		next.result.Warnings = slices.DeleteFunc(slices.Clone(suspected.Raised()), isNote)
		next.result.HasPendingWarning = len(next.result.Warnings) == 0
	}
	for _, note := range filter(changes.Raised, isNote) {
		l.logger.Warn("quorumwise: discovery skipped an address", "detail", note.Detail, "event", "address_skipped")
	}
	if !slices.Equal(old.result.Endpoints, next.result.Endpoints) {
		l.logMembers(next.result)
	}
	changes.Raised, changes.Ended = slices.DeleteFunc(changes.Raised, isNote), slices.DeleteFunc(changes.Ended, isNote)
	changes.Log(l.logger, "quorumwise: ")
	if next.result.equal(old.result) {
		next.result, next.outdated = old.result, old.outdated
	} else {
		defer close(old.outdated)
	}
	l.published.Store(next)
}

func (r *Result) equal(other *Result) bool {
	sameWarnings := slices.Equal(r.Warnings, other.Warnings) && r.HasPendingWarning == other.HasPendingWarning
	return r.Cluster == other.Cluster && slices.Equal(r.Endpoints, other.Endpoints) &&
		slices.Equal(r.Fallback, other.Fallback) && sameWarnings
}
