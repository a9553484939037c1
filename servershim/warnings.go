package servershim

import (
	"context"
	"log/slog"
	"slices"
	"sync"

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
