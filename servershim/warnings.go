package servershim

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// limitedSource is a [Source] with which the shim permanently lacks a protection, as in package inproc.
type limitedSource interface{ Limitation() healthsvc.Warning }

const (
	// restartTime is how long a restart can explain that peers are missing. They dial a member's new address up to 35 s late.
	restartTime = warn.RestartTime + 5*time.Second
	// suspicionInterval is the longest pause between two looks at a finding that waits for restartTime.
	suspicionInterval = 5 * time.Second
)

// boards has one board for each cause, because each has its own observer.
type boards map[healthsvc.Cause]warn.Board[healthsvc.Warning, healthsvc.Cause]

// warnings holds what the shim currently cannot do.
type warnings struct {
	log   *slog.Logger
	gauge *prometheus.GaugeVec

	mu     sync.Mutex // Guards boards.
	boards boards
}

// list returns the warnings in the order of their causes.
func (w *warnings) list() (all []healthsvc.Warning) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, cause := range slices.Sorted(maps.Keys(w.boards)) {
		all = append(all, w.boards[cause].Raised()...)
	}
	return all
}

func (w *warnings) set(warning healthsvc.Warning) { w.update(warning.Cause, warn.Certain(warning)...) }

func (w *warnings) clear(cause healthsvc.Cause) { w.update(cause) }

// suspect is like set for a finding that a restart of members can explain. It keeps the next look near until the warning is
// raised, so it has to follow [retrySchedule.record]. The shim does not look while its member is down, so a pause starts the wait again.
func (w *warnings) suspect(warning healthsvc.Warning, looks *retrySchedule) {
	if !w.update(warning.Cause, warn.Finding[healthsvc.Warning]{Warning: warning, Subject: looks.resumed.String(), Wait: restartTime}) {
		looks.bringForward(time.Now().Add(suspicionInterval))
	}
}

// update takes in all findings of a cause.
func (w *warnings) update(cause healthsvc.Cause, found ...warn.Finding[healthsvc.Warning]) (isRaised bool) {
	w.mu.Lock()
	board := w.boards[cause]
	before, changes := board.Raised(), board.Update(time.Now(), found...)
	if before != nil && found != nil && before[0].Remedy != found[0].Warning.Remedy {
		changes.Raised = board.Raised() // The operator has mended one thing, and has to learn of the next.
	}
	w.boards[cause] = board
	w.gauge.WithLabelValues(string(cause)).Set(oneIf(board.Raised() != nil))
	w.mu.Unlock()
	if cause == healthsvc.CauseLateWritesOff && len(changes.Raised) > 0 { // The operator has chosen it, so it is no alarm.
		w.log.Info(changes.Raised[0].Detail, "cause", cause, "remedy", changes.Raised[0].Remedy, "event", "warning")
	} else {
		changes.Log(w.log, "")
	}
	return board.Raised() != nil
}
