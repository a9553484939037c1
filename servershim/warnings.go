package servershim

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/healthsvc"
)

// limitedSource is a [Source] with which the shim permanently lacks a protection, as in package inproc.
type limitedSource interface{ Limitation() healthsvc.Warning }

// warnings holds what the shim currently cannot do, at most one warning for each cause. It logs
// when a cause appears or disappears, and when its remedy changes.
type warnings struct {
	log   *slog.Logger
	gauge *prometheus.GaugeVec

	mu      sync.Mutex
	current []healthsvc.Warning // replaced on each change, because published states share it
}

func (w *warnings) list() []healthsvc.Warning {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current
}

func (w *warnings) set(warning healthsvc.Warning) {
	if before, found := w.replace(warning.Cause, warning); !found || before.Remedy != warning.Remedy {
		level := slog.LevelWarn
		if warning.Cause == healthsvc.CauseLateWritesOff {
			level = slog.LevelInfo // The operator has chosen it.
		}
		w.log.Log(context.Background(), level, warning.Detail, "cause", warning.Cause, "remedy", warning.Remedy)
	}
}

func (w *warnings) clear(cause healthsvc.Cause) {
	if _, found := w.replace(cause); found {
		w.log.Info("warning resolved", "cause", cause)
	}
}

// replace puts zero or one warnings in the place of that for cause, and returns the one it replaced.
func (w *warnings) replace(cause healthsvc.Cause, with ...healthsvc.Warning) (before healthsvc.Warning, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gauge.WithLabelValues(string(cause)).Set(float64(len(with)))
	i := slices.IndexFunc(w.current, func(c healthsvc.Warning) bool { return c.Cause == cause })
	if i < 0 {
		w.current = slices.Concat(w.current, with)
		return before, false
	}
	before = w.current[i]
	w.current = slices.Concat(w.current[:i], with, w.current[i+1:])
	return before, true
}

const (
	// restartTime is how long a restart can explain that peers are missing, by the rule of prober/internal/blame. Peers
	// dial a member's new address up to 35 s late, because Kubernetes caches DNS answers for 30 s.
	restartTime = 45 * time.Second
	// suspicionInterval is the longest pause between two looks at a suspicion.
	suspicionInterval = 5 * time.Second
	// suspicionMemory is the pause after which a suspicion starts anew. The shim does not look while its member is down.
	suspicionMemory = 3 * suspicionInterval
)

// suspicion is a finding that a restart of members can explain. The zero value is none.
type suspicion struct{ first, latest time.Time }

// observe takes in whether a look has made the finding, and reports whether that has outlasted a restart. Until then it
// keeps the next look near, so it has to follow [retrySchedule.record].
func (s *suspicion) observe(now time.Time, found bool, looks *retrySchedule) (confirmed bool) {
	if !found {
		*s = suspicion{}
		return false
	}
	if !s.isConfirmed() && now.Sub(s.latest) > suspicionMemory {
		s.first = now
	}
	if s.latest = now; !s.isConfirmed() {
		looks.bringForward(now.Add(suspicionInterval))
	}
	return s.isConfirmed()
}

func (s *suspicion) isConfirmed() bool { return s.latest.Sub(s.first) >= restartTime }
