// Package warn is for quorumwise's own client, gateway and shim, and delays, raises, logs and ends their warnings. It
// is exported only because those share it. Programs read the results, as from client.Warnings.
//
// While members restart, a correct set-up looks like a wrong one: a name leads to one member or to none, a load balancer
// omits the leader, or a stranger has an old address. But a wrong set-up stays as it is. So a finding that a restart can
// explain becomes a warning only when it has outlasted [RestartTime] without a change.
//
// This package is a building block without a promise of compatibility.
package warn

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"time"
)

const (
	// RestartTime is how long a restarted member can be out of reach although it runs: 30 s for which Kubernetes caches DNS
	// answers, and time to become ready and be dialed.
	RestartTime = 40 * time.Second
	// Undecided is the wait of a finding that is no warning at the moment, although its time goes on counting.
	Undecided time.Duration = math.MaxInt64
)

// fields is the shape that prober.Warning and healthsvc.Warning have in common.
type fields[C ~string] = struct {
	Cause          C
	Detail, Remedy string
}

// Warning is satisfied by prober.Warning and healthsvc.Warning.
type Warning[C ~string] interface{ ~fields[C] }

// Finding is something that deserves a warning if it lasts.
type Finding[W any] struct {
	// Warning is what to raise.
	Warning W
	// Key identifies the finding from one look to the next. If it is empty, the cause does.
	Key string
	// Subject says which members the finding is about. In a rolling restart a cause can last for longer than one restart,
	// but its subject changes, which starts the wait again.
	Subject string
	// Wait is how long it has to last: RestartTime, or less if no restart explains it.
	Wait time.Duration
}

// Certain returns findings that need no wait.
func Certain[W any](warnings ...W) (findings []Finding[W]) {
	for _, w := range warnings {
		findings = append(findings, Finding[W]{Warning: w})
	}
	return findings
}

// Board holds the current findings of one observer. The zero value is empty. It has no clock and does no I/O, and a copy is
// independent of the original. It is not safe for concurrent use.
type Board[W Warning[C], C ~string] struct {
	// InOutage says that the observer cannot reach etcd or its quorum. That can hide any cause, so no warning is logged as resolved.
	InOutage bool

	entries    []entry[W]
	unresolved []W // One warning for each cause that was logged and has not ended. It need not be raised at the moment.
}

type entry[W any] struct {
	Finding[W]
	since    time.Time
	isRaised bool // That holds until the finding ends or is undecided, even if its subject changes.
}

// Changes has the warnings that an update of a [Board] has raised, and one for each cause that has ended.
type Changes[W Warning[C], C ~string] struct{ Raised, Ended []W }

// Update takes in a look that has made these findings and no others. A cause has ended when no finding has it.
func (b *Board[W, C]) Update(now time.Time, findings ...Finding[W]) (changes Changes[W, C]) {
	old := *b
	b.entries, b.unresolved = nil, nil
	for _, f := range findings {
		f.Key = cmp.Or(f.Key, string(fields[C](f.Warning).Cause))
		next, before := entry[W]{Finding: f, since: now}, entry[W]{since: now}
		if i := slices.IndexFunc(old.entries, func(e entry[W]) bool { return e.Key == f.Key }); i >= 0 {
			before = old.entries[i]
		}
		if before.Subject == f.Subject {
			next.since = before.since
		}
		next.isRaised = f.Wait != Undecided && (before.isRaised || now.Sub(next.since) >= f.Wait)
		if isKnown := before.isRaised && hasCauseOf(f.Warning, before.Warning); next.isRaised && !isKnown {
			changes.Raised = append(changes.Raised, f.Warning)
		}
		b.entries = append(b.entries, next)
	}
	for _, w := range slices.Concat(old.unresolved, changes.Raised) {
		isFound := slices.ContainsFunc(findings, func(f Finding[W]) bool { return hasCauseOf(w, f.Warning) })
		if !isFound && !b.InOutage {
			changes.Ended = append(changes.Ended, w)
		} else if !hasCauseOf(w, b.unresolved...) {
			b.unresolved = append(b.unresolved, w)
		}
	}
	return changes
}

func hasCauseOf[W Warning[C], C ~string](w W, others ...W) bool {
	return slices.ContainsFunc(others, func(other W) bool { return fields[C](other).Cause == fields[C](w).Cause })
}

// Successor returns the board for an observer that replaces this one. It has no findings, but logs the end of their causes.
func (b Board[W, C]) Successor() Board[W, C] { return Board[W, C]{unresolved: b.unresolved} }

// Raised returns the current warnings in the order of their findings, or nil.
func (b Board[W, C]) Raised() (warnings []W) {
	for _, e := range b.entries {
		if e.isRaised {
			warnings = append(warnings, e.Warning)
		}
	}
	return warnings
}

// NextLook returns the planned time of the next look, brought forward to when a finding is due.
func (b Board[W, C]) NextLook(planned time.Time) time.Time {
	for _, e := range b.entries {
		if !e.isRaised && planned.Sub(e.since) > e.Wait {
			planned = e.since.Add(e.Wait)
		}
	}
	return planned
}

// Log writes one line for each change. The library's lines have a prefix, because they mix with the application's.
func (c Changes[W, C]) Log(logger *slog.Logger, prefix string) {
	for _, w := range c.Ended {
		logger.Info(prefix+"warning resolved", "cause", fields[C](w).Cause, "event", "warning_resolved")
	}
	for _, w := range c.Raised {
		logger.Warn(prefix+fields[C](w).Detail, "cause", fields[C](w).Cause, "remedy", fields[C](w).Remedy, "event", "warning")
	}
}
