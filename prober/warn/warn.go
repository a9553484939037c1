// Package warn delays, raises, logs and ends the warnings of the client, the gateway and the shim. It is exported only because
// those share it. Programs read the results, as from client.Warnings.
//
// While members restart, a correct set-up looks like a wrong one: a name leads to one member or to none, a load balancer
// omits the leader, or a stranger has an old address. But a wrong set-up stays as it is. So a finding that a restart can
// explain becomes a warning only when it has outlasted [RestartTime] without a change.
package warn

import (
	"log/slog"
	"math"
	"slices"
	"time"
)

const (
	// RestartTime is how long a restarted member can be out of reach although it runs: 30 s for which Kubernetes caches DNS
	// answers, and time to become ready and be dialed.
	RestartTime = 40 * time.Second
	// Undecided is the wait of a finding that must not be raised yet, although its time already counts.
	Undecided time.Duration = math.MaxInt64
)

// fields is the shape that prober.Warning and healthsvc.Warning have in common.
type fields[C ~string] struct {
	Cause          C
	Detail, Remedy string
}

// Warning is satisfied by prober.Warning and healthsvc.Warning.
type Warning[C ~string] interface {
	~struct {
		Cause          C
		Detail, Remedy string
	}
}

// Finding is something that deserves a warning if it lasts.
type Finding[W any] struct {
	// Warning is what to raise.
	Warning W
	// Key tells apart the findings of one cause that each have their own wait and log line. It is usually empty.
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
type Board[W Warning[C], C ~string] struct{ entries []entry[W] }

type entry[W any] struct {
	Finding[W]
	since    time.Time
	isRaised bool // That holds for as long as the cause lasts, whatever its subject and wait.
}

// Changes is what an update of a [Board] has to tell the operator.
type Changes[W Warning[C], C ~string] struct {
	Raised []W // These are new, or have a new remedy.
	Ended  []W
}

// Update takes in a look that has made these findings and no others.
func (b *Board[W, C]) Update(now time.Time, findings ...Finding[W]) (changes Changes[W, C]) {
	gone := slices.Clone(b.entries)
	b.entries = nil
	for _, f := range findings {
		next, before := entry[W]{Finding: f, since: now}, entry[W]{}
		isSame := func(e entry[W]) bool {
			return e.Key == f.Key && fields[C](e.Warning).Cause == fields[C](f.Warning).Cause
		}
		if i := slices.IndexFunc(gone, isSame); i >= 0 {
			before, gone = gone[i], slices.Concat(gone[:i], gone[i+1:])
			if before.Subject == f.Subject {
				next.since = before.since
			}
		}
		next.isRaised = before.isRaised || now.Sub(next.since) >= f.Wait
		isKnown := before.isRaised && fields[C](before.Warning).Remedy == fields[C](f.Warning).Remedy
		if next.isRaised && !isKnown {
			changes.Raised = append(changes.Raised, f.Warning)
		}
		b.entries = append(b.entries, next)
	}
	changes.Ended = Board[W, C]{gone}.Raised()
	return changes
}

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
		logger.Info(prefix+"warning resolved", "cause", fields[C](w).Cause)
	}
	for _, w := range c.Raised {
		logger.Warn(prefix+fields[C](w).Detail, "cause", fields[C](w).Cause, "remedy", fields[C](w).Remedy)
	}
}
