package servershim

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// fakeMember answers reads after delay; with err it refuses quorum checks, when silent nothing at all.
type fakeMember struct {
	delay    time.Duration
	err      error
	silent   atomic.Bool
	report   membership.Report
	checks   atomic.Int32
	statuses atomic.Int32
}

func (f *fakeMember) CheckQuorum(ctx context.Context) (membership.Report, error) {
	f.checks.Add(1)
	if f.err != nil {
		return membership.Report{Learner: f.report.Learner}, f.err
	}
	return f.CheckRead(ctx)
}

func (f *fakeMember) CheckRead(ctx context.Context) (membership.Report, error) {
	if f.silent.Load() {
		<-ctx.Done()
		return membership.Report{}, ctx.Err()
	}
	select {
	case <-time.After(f.delay):
	case <-ctx.Done():
		return membership.Report{}, ctx.Err()
	}
	return membership.Report{Cluster: 1, Member: 2, Term: f.report.Term}, nil
}

func (f *fakeMember) Status(context.Context) (membership.Report, error) {
	f.statuses.Add(1)
	return f.report, nil
}

// watch runs a shim in a bubble. The function waits, and returns what is told then.
func watch(t *testing.T, f Source, script func(shim *Shim, after func(time.Duration) healthsvc.State)) {
	synctest.Test(t, func(t *testing.T) {
		shim := New(f, healthsvc.NewServer(), Options{Logger: slog.New(slog.DiscardHandler)})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { shim.Run(ctx) })
		defer running.Wait()
		defer cancel()
		script(shim, func(d time.Duration) healthsvc.State {
			time.Sleep(d)
			synctest.Wait()
			var s healthsvc.State
			shim.update(func(m *member) { s = m.state(time.Now()) })
			return s
		})
	})
}

func TestAMemberIsCutOffAndComesBack(t *testing.T) {
	f := &fakeMember{delay: time.Millisecond, report: membership.Report{Cluster: 1, Member: 2, Leader: 2, Term: 3}}
	watch(t, f, func(shim *Shim, after func(time.Duration) healthsvc.State) {
		if s := after(time.Second); !s.Quorum || !s.Serving || !s.Read || s.Leader != 2 || s.Why() != "" {
			t.Errorf("well: %+v", s)
		}
		if n := f.checks.Load(); n < 10 || n > 11 {
			t.Errorf("%d checks in a second, want one every 100 ms", n)
		}
		f.silent.Store(true)
		if s := after(140 * time.Millisecond); !s.Quorum {
			t.Errorf("two checks may be late: %+v", s)
		}
		if s := after(140 * time.Millisecond); s.Quorum || !s.Serving || s.Reason == "" {
			t.Errorf("0.28 s after the last check: %+v", s)
		}
		f.checks.Store(0)
		if s := after(2 * time.Second); !s.Serving {
			t.Errorf("no election takes longer: %+v", s)
		}
		if n := f.checks.Load(); n < 19 {
			t.Errorf("%d checks in 2 s, though checks do not wait for each other", n)
		}
		if s := after(300 * time.Millisecond); s.Serving || s.Read || s.Why() != "no answer to a quorum check" {
			t.Errorf("2.5 election timeouts later: %+v", s)
		}
		f.silent.Store(false)
		if s := after(120 * time.Millisecond); !s.Quorum || !s.Serving {
			t.Errorf("the first check that passes counts: %+v", s)
		}
		shim.Drain()
		if s := after(healthsvc.Beat); !s.Quorum || s.Serving || s.Why() != "draining" {
			t.Errorf("draining: %+v", s)
		}
	})
}

// systemd starts an etcd that has crashed only after its shim has ended.
func TestNobodyWaitsForADeadMemberToDrain(t *testing.T) {
	for _, tt := range []struct {
		name   string
		member *fakeMember
		dies   bool
		takes  time.Duration
	}{
		{"well", &fakeMember{delay: time.Millisecond}, false, 5 * time.Second},
		{"in an election", &fakeMember{err: rpctypes.ErrGRPCNoLeader}, false, 5 * time.Second},
		{"dead", &fakeMember{delay: time.Millisecond}, true, 500 * time.Millisecond},
	} {
		watch(t, tt.member, func(shim *Shim, after func(time.Duration) healthsvc.State) {
			after(time.Minute)
			tt.member.silent.Store(tt.dies)
			began := time.Now()
			shim.drainFor(5 * time.Second)
			if took := time.Since(began); (took - tt.takes).Abs() > 100*time.Millisecond {
				t.Errorf("%s: %v, want %v", tt.name, took, tt.takes)
			}
		})
	}
}

// 'quorumshim drain m1 -- systemctl restart etcd' stops the shim too.
func TestNobodyWaitsForClientsThatHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		s := &Shim{member: member{checked: began, drained: true}}
		if s.drainFor(5 * time.Second); time.Since(began) > 0 {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}

// With --drain-time 0 a shim is upgraded beside an etcd that goes on.
func TestWithoutDrainTimeNobodyLeaves(t *testing.T) {
	watch(t, &fakeMember{}, func(shim *Shim, after func(time.Duration) healthsvc.State) {
		after(time.Second)
		shim.drainFor(0)
		if s := after(healthsvc.Beat); s.Draining || !s.Serving {
			t.Errorf("%+v", s)
		}
	})
}

func TestACheckCountsFromWhenItBegan(t *testing.T) {
	began := time.Now()
	m := member{election: time.Second}
	m.passed(began, began.Add(10*time.Millisecond), 1)
	if !m.passed(began.Add(-time.Hour), began.Add(20*time.Millisecond), 2) {
		t.Error("a new term, and the member is not asked for its leader")
	}
	if !m.state(began.Add(leastWindow)).Quorum || m.state(began.Add(leastWindow+1)).Quorum {
		t.Error("the window does not begin with the check")
	}
}

func TestAClusterBuiltAnewIsKnownAnew(t *testing.T) {
	now := time.Now()
	m := member{election: time.Second}
	for _, term := range []uint64{9, 2} {
		now = now.Add(time.Millisecond)
		if !m.passed(now, now, term) {
			t.Errorf("not asked at term %d", term)
		}
		m.answered(now, membership.Report{Term: term}, nil)
		m.answered(now.Add(-1), membership.Report{Term: 5}, nil) // an older question
		if m.said.Term != term {
			t.Errorf("term %d, want %d", m.said.Term, term)
		}
	}
}

// Once etcd asks for a login it no longer tells who leads.
func TestAnOldLeaderIsForgotten(t *testing.T) {
	now := time.Now()
	m := member{election: time.Second}
	m.passed(now, now, 3)
	m.answered(now, membership.Report{Leader: 2, Term: 3}, nil)
	now = now.Add(askInterval)
	m.passed(now, now, 3)
	m.answered(now, membership.Report{}, rpctypes.ErrGRPCPermissionDenied)
	if m.said.Leader != 0 {
		t.Errorf("%v is still said to lead", m.said.Leader)
	}
}

func TestTheWindowFollowsTheRoundTrip(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 80 * time.Millisecond, 200 * time.Millisecond, 600 * time.Millisecond} {
		f := &fakeMember{delay: roundTrip}
		watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
			after(2 * time.Second)
			for range 100 {
				if s := after(10 * time.Millisecond); !s.Quorum {
					t.Fatalf("a member with round trips of %v has lost its quorum", roundTrip)
				}
			}
		})
	}
}

func TestReasons(t *testing.T) {
	for _, tt := range []struct {
		member *fakeMember
		why    string
	}{
		{&fakeMember{err: rpctypes.ErrGRPCNoLeader}, "the member knows no leader"},
		{&fakeMember{err: rpctypes.ErrGRPCTimeout}, "etcdserver: request timed out"},
		{&fakeMember{err: context.DeadlineExceeded}, "the member answers, but does not reach a majority in time"},
		{&fakeMember{err: rpctypes.ErrGRPCNotSupportedForLearner, report: membership.Report{Learner: true}}, "the member is a learner"},
		{&fakeMember{delay: time.Hour}, "the member has not answered yet"},
		{&fakeMember{report: membership.Report{Member: 2, Alarms: []string{"NOSPACE"}}}, "no writes, alarm NOSPACE"},
	} {
		watch(t, tt.member, func(_ *Shim, after func(time.Duration) healthsvc.State) {
			s := after(time.Second)
			if s.Why() != tt.why || s.Learner != tt.member.report.Learner {
				t.Errorf("%+v, want %q", s, tt.why)
			}
			if want := tt.member.err == context.DeadlineExceeded; s.Answers != want {
				t.Errorf("%q: Answers is %v, want %v", tt.why, s.Answers, want)
			}
			if !s.Quorum && tt.member.statuses.Load() > 0 {
				t.Error("asked for its status without a quorum: a removed member panics")
			}
		})
	}
}

func TestABrokenConnectionHidesNoCause(t *testing.T) {
	m := member{election: time.Second}
	now := time.Now()
	m.failed(now, membership.Report{}, errors.New("remote error: tls: certificate required"))
	m.failed(now, membership.Report{}, errors.New("write: broken pipe"))
	if why := m.state(now).Reason; why != "the server wants a client certificate: give one with --cert and --key, or in Go with Certificates" {
		t.Error(why)
	}
}

// sleepyLog holds up whoever logs.
type sleepyLog struct {
	slog.Handler
	quorum []bool // as logged
}

func (l *sleepyLog) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "quorum" {
			l.quorum = append(l.quorum, a.Value.Bool())
		}
		return true
	})
	time.Sleep(time.Second)
	return nil
}

func TestAShimThatStoodStillBlamesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &sleepyLog{Handler: slog.NewTextHandler(t.Output(), nil)}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		New(&fakeMember{delay: 5 * time.Millisecond}, healthsvc.NewServer(), Options{Logger: slog.New(log)}).Run(ctx)
		if !slices.Equal(log.quorum, []bool{false, true}) {
			t.Errorf("quorum was %v, want none at first, and then for ever", log.quorum)
		}
	})
}

func TestOnlyTheCorruptMemberStopsServing(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		f := &fakeMember{report: membership.Report{Member: 2, Alarms: []string{"CORRUPT"}, Corrupt: corrupt}}
		watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
			if s := after(time.Second); s.Serving == corrupt || s.Read == corrupt || !s.Quorum {
				t.Errorf("corrupt %v: %+v", corrupt, s)
			}
		})
	}
}

func TestStatusTimeoutKeepsTheLeaderOfTheSameTerm(t *testing.T) {
	for term, want := range map[uint64]membership.ID{3: 2, 4: 0, 0: 0} {
		now := time.Now()
		m := member{election: time.Second, said: membership.Report{Leader: 2, Term: 3}}
		m.passed(now, now, term)
		if m.answered(now, membership.Report{}, context.DeadlineExceeded); m.said.Leader != want {
			t.Errorf("after a check in term %d the leader is %v, want %v", term, m.said.Leader, want)
		}
	}
}

func TestOnlyALeaderWithASlowDiskGetsALongerWindow(t *testing.T) {
	for _, tt := range []struct {
		leader      membership.ID
		disk, extra time.Duration
	}{
		{2, 200 * time.Millisecond, 800 * time.Millisecond},
		{2, time.Minute, time.Second},
		{2, 10 * time.Millisecond, 0},
		{3, 200 * time.Millisecond, 0},
	} {
		m := member{election: time.Second, said: membership.Report{Member: 2, Leader: tt.leader}, diskLatency: tt.disk}
		if got := m.window(); got != leastWindow+tt.extra {
			t.Errorf("leader %v, disk latency %v: window %v", tt.leader, tt.disk, got)
		}
	}
}

// blockedWriter is like a pipe that nobody reads until the channel is closed.
type blockedWriter chan struct{}

func (w blockedWriter) Write(line []byte) (int, error) {
	<-w
	return len(line), nil
}

func TestBlockedLogStopsNoCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, log := &fakeMember{}, make(blockedWriter)
		defer close(log)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		New(source, healthsvc.NewServer(), Options{Logger: slog.New(slog.NewTextHandler(log, nil))}).Run(ctx)
		if checks := source.checks.Load(); checks < 20 {
			t.Errorf("the shim has made %d checks in 5 s", checks)
		}
	})
}
