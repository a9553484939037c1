// Package servershim is for Go programs that embed the shim, which runs beside one etcd member and reports whether that
// member has a quorum. It checks the member with linearizable reads, whose ReadIndex needs a majority, and publishes
// the result over the gRPC health protocol (see [healthsvc]). Shims are optional. They save each client from checking
// the member itself, and let an operator drain the member, that is, move its clients away before maintenance.
//
// Most users run the command "quorumshim serve". To run the same server inside your own program, call [Serve],
// which blocks until ctx is done and [Config.DrainTime] has passed:
//
//	err := servershim.Serve(ctx, servershim.Config{
//		EtcdEndpoint: "http://127.0.0.1:2379",
//		Listen:       ":2378",
//		DrainTime:    5 * time.Second,
//	})
//
// If your program embeds etcd, use [github.com/quorumwise/quorumwise/servershim/inproc] instead. You need [New]
// only to check a member through your own [Source].
// Both inproc and New take [Options], a subset of the settings in [Config].
//
// A shim reports only on its own member. Clients compare the members, and decide when to fail over. The shim acts
// on the cluster only if you set [Config.Handover], [Config.MoveSlowLeader] or [Config.DropLateWrites].
package servershim

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Source is the interface through which a [Shim] queries its member. The functions of the same names in package
// [membership] make these queries over gRPC. Each method must be safe for concurrent use, and must return promptly
// when its context is done.
type Source interface {
	// CheckQuorum makes a linearizable read. A nil error means that the member has a quorum, and the report should then
	// have the Raft term. For a learner, it returns an error and a report with Learner set.
	CheckQuorum(context.Context) (membership.Report, error)
	// CheckRead makes a serializable read, which needs no quorum, and reports the cluster ID, member ID and term.
	CheckRead(context.Context) (membership.Report, error)
	// Status reports the cluster ID, member ID, leader, term and alarms, as the member knows them.
	Status(context.Context) (membership.Report, error)
}

// Shim checks one member and publishes its health. Create one with [New], and start it with [Shim.Run].
type Shim struct {
	src      Source
	opts     Options
	health   *healthsvc.Server
	log      *slog.Logger // It never blocks, because heartbeats would stop meanwhile.
	flushLog func()
	metrics  *metrics
	warnings warnings
	told     healthsvc.State // newest; owned by Run
	states   *stateLog       // owned by Run
	handover sync.Once       // Only the first Drain attempts a handover.

	statusPassed atomic.Pointer[time.Time] // when a Status call last succeeded; nil if none has

	mu     sync.Mutex
	member member
}

// New returns a shim that queries its member through src and publishes the results to health. The caller registers
// health with a gRPC server. New does not validate opts, so call [Options.Validate] first.
func New(src Source, health *healthsvc.Server, opts Options) *Shim {
	log, flushLog := incident.NonBlocking(cmp.Or(opts.Logger, slog.Default()))
	metrics := newMetrics(opts.Registerer, health)
	health.SetDrainPolicy(opts.AllowDrain, log)
	return &Shim{
		src: src, opts: opts, health: health, log: log, flushLog: flushLog, metrics: metrics, states: newStateLog(log),
		warnings: warnings{log: log, gauge: metrics.unprotected, boards: boards{}},
		member:   member{election: cmp.Or(opts.ElectionTimeout, defaultElectionTimeout)},
	}
}

// Drain marks the member as draining, which tells clients to move to other members. It does not wait for them, and
// cannot be undone. With [Options.Handover], it first tries for up to 2.5 s to transfer the leadership, and logs a
// failure.
func (s *Shim) Drain() {
	defer s.flushLog()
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

// Run checks the member and publishes its health until ctx is done. Call it only once. Calls to the [Source] run
// concurrently, so a slow call delays neither the next check nor a heartbeat.
func (s *Shim) Run(ctx context.Context) {
	defer s.flushLog()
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
	s.metrics.failures.Inc()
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
	s.states.observe(time.Now(), now, !now.Since.Equal(before.Since) || now.Leader != before.Leader)
}
