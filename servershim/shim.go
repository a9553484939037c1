// Package servershim runs beside one etcd member and tells, through package healthsvc, what the
// member cannot say of itself: whether it reaches a majority. [Serve] is the whole of it as a
// server; package inproc puts a [Shim] into a program that embeds etcd.
//
// It reports facts, and leaves it to clients to compare members. It changes the cluster only on
// request: see [Options.Handover] and [Options.MoveSlowLeader].
package servershim

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// Source asks one member. Each call ends soon after its context.
type Source interface {
	// CheckQuorum completes a linearizable read.
	CheckQuorum(context.Context) (membership.Report, error)
	// CheckRead completes a read that needs no other member.
	CheckRead(context.Context) (membership.Report, error)
	// Status is what the member says of itself.
	Status(context.Context) (membership.Report, error)
}

// Shim watches one member. Make one with [New].
type Shim struct {
	src      Source
	opts     Options
	health   *healthsvc.Server
	log      *slog.Logger
	metrics  *metrics
	warnings warnings
	told     healthsvc.State // newest; owned by Run
	handover sync.Once       // Only the first Drain attempts a handover.

	mu     sync.Mutex
	member member
}

// New returns a shim that asks src and publishes to health. It expects options that pass [Options.Validate].
func New(src Source, health *healthsvc.Server, opts Options) *Shim {
	log, metrics := cmp.Or(opts.Logger, slog.Default()), newMetrics(opts.Registerer, health)
	health.SetDrainPolicy(opts.AllowDrain, log)
	return &Shim{
		src: src, opts: opts, health: health, log: log, metrics: metrics,
		warnings: warnings{log: log, gauge: metrics.unprotected},
		member: member{
			election: cmp.Or(opts.ElectionTimeout, defaultElectionTimeout), fixedInterval: opts.Interval, fixedFloor: opts.WindowFloor,
		},
	}
}

// Drain says from now on that the member is about to stop. With [Options.Handover] it first transfers
// the leadership, which takes at most 2.5 s, or logs why it cannot.
func (s *Shim) Drain() {
	if s.opts.Handover {
		s.handover.Do(func() { s.handOver(maxHandoverTime) })
	}
	s.update(func(m *member) { m.draining = true })
}

// drainFor drains for that long, but only while there may be clients to leave: not where 'quorumshim drain' has sent them
// away, nor where the member answers nothing. systemd starts an etcd that has crashed only after its shim has ended.
func (s *Shim) drainFor(most time.Duration) {
	for end := time.Now().Add(most); time.Now().Before(end); time.Sleep(healthsvc.Beat) {
		var left bool
		s.update(func(m *member) { m.draining, left = true, m.drained || !m.answers(time.Now()) })
		if left {
			return
		}
	}
}

func (s *Shim) update(change func(*member)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.member)
}

func (s *Shim) state() healthsvc.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.member.state(time.Now())
}

// Run checks and publishes until ctx ends. It waits for no call, so that nothing that hangs delays
// the next check or a heartbeat.
func (s *Shim) Run(ctx context.Context) {
	if src, ok := s.src.(limitedSource); ok {
		s.warnings.set(src.Limitation())
	}
	calls := newCalls(ctx, s.member.election)
	defer calls.stop()
	var sampling sync.WaitGroup
	defer sampling.Wait()
	sampling.Go(func() { s.sampleMetrics(ctx) })

	var checked, read time.Time // when the newest calls began
	var blind time.Time         // until when we may know nothing, having stood still
	woke := time.Now()
	every(ctx, healthsvc.Beat, func() {
		now := time.Now()
		if now.Sub(woke) > checkInterval {
			blind = now.Add(leastWindow)
			s.metrics.lateWakes.Inc()
		}
		woke = now

		var state healthsvc.State
		var checkAfter, readAfter time.Duration
		var identified bool
		drained := s.health.Draining()
		s.update(func(m *member) {
			m.drained, identified = drained, m.identified
			state, checkAfter, readAfter = m.state(now), m.quorumCheckInterval(now), m.localReadInterval(now)
		})
		if now.Sub(checked) > checkAfter-healthsvc.Beat/2 {
			checked = now
			calls.start(s.nextCheck(ctx, identified), now)
		}
		if now.Sub(read) > readAfter-healthsvc.Beat/2 {
			read = now
			calls.start(s.checkRead, now)
		}
		if state.Quorum || !now.Before(blind) {
			s.publish(state)
		}
	})
}

// calls are those to the source that have not come back.
type calls struct {
	ctx     context.Context
	cancel  context.CancelFunc
	timeout time.Duration
	out     chan struct{} // one for each, up to its capacity: a source may hang
	wg      sync.WaitGroup
}

func newCalls(ctx context.Context, timeout time.Duration) *calls {
	ctx, cancel := context.WithCancel(ctx)
	return &calls{ctx: ctx, cancel: cancel, timeout: timeout, out: make(chan struct{}, 32)}
}

func (c *calls) start(call func(context.Context, time.Time), now time.Time) {
	select {
	case c.out <- struct{}{}:
	default:
		return
	}
	c.wg.Go(func() {
		defer func() { <-c.out }()
		ctx, cancel := context.WithTimeout(c.ctx, c.timeout)
		defer cancel()
		call(ctx, now)
	})
}

func (c *calls) stop() {
	c.cancel()
	c.wg.Wait()
}

// checkQuorum asks for the member's status too, if it is time or the term has changed, but only
// after a check that has passed: a member that was removed from its cluster panics when it is asked
// for its status (etcd 3.7.3).
func (s *Shim) checkQuorum(ctx context.Context, began time.Time) {
	r, err := s.src.CheckQuorum(ctx)
	ended := time.Now()
	if err != nil {
		s.checkFailed(began, r, err)
		return
	}
	var ask bool
	var window time.Duration
	s.update(func(m *member) { ask, window = m.passed(began, ended, r.Term), m.window() })
	s.metrics.checkPassed(ended.Sub(began), window)
	if !ask {
		return
	}
	said, err := s.src.Status(ctx)
	s.update(func(m *member) { m.answered(ended, said, err) })
	s.reportLogin(err)
}

func (s *Shim) checkFailed(began time.Time, r membership.Report, err error) {
	s.metrics.checkFailed(err)
	s.update(func(m *member) { m.failed(began, r, err) })
}

func (s *Shim) checkRead(ctx context.Context, began time.Time) {
	if r, err := s.src.CheckRead(ctx); err == nil {
		s.update(func(m *member) { m.readPassed(began, r) })
	}
}

// publish tells everybody the state, and the log what has changed.
func (s *Shim) publish(now healthsvc.State) {
	before := s.told
	if now.Since = before.Since; now.Serving != before.Serving || now.Quorum != before.Quorum || now.Why() != before.Why() {
		now.Since = time.Now()
	}
	now.Warnings = s.warnings.list()
	s.told = now
	s.health.Publish(now)
	s.metrics.publish(now)
	if now.Since.Equal(before.Since) && now.Leader == before.Leader {
		return
	}
	level := slog.LevelInfo
	if now.Why() != "" && !now.Learner {
		level = slog.LevelWarn
	}
	s.log.Log(context.Background(), level, "state of the member", "member", now.Member, "serving", now.Serving,
		"quorum", now.Quorum, "why", now.Why(), "leader", now.Leader, "term", now.Term)
}
