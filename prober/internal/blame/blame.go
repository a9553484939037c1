// Package blame decides when a finding becomes a warning.
//
// While members restart, a correct set-up looks like a wrong one: a name leads to one member or to none, a load balancer
// omits the leader, or a stranger has an old address. But a wrong set-up stays as it is. So a finding that a restart can
// explain is blamed on the set-up only when it has outlasted [RestartTime] without a change.
package blame

import "time"

// RestartTime is how long a restarted member can be out of reach although it runs: 30 s for which Kubernetes caches DNS
// answers, and time to become ready and be dialed. An idle client notices a finding up to 20 s late, and so warns within a
// minute. The picker, the gateway and the shim cannot import this package, and each have a restartTime of their own.
const RestartTime = 40 * time.Second

// Finding is something that deserves a warning if it lasts.
type Finding struct {
	// Kind identifies the warning.
	Kind string
	// Subject says which members it is about. In a rolling restart one kind can last for longer than one restart, but
	// its subject changes, which starts the wait again.
	Subject string
	// Wait is how long it has to last: RestartTime, or less if no restart explains it.
	Wait time.Duration
}

// Ledger holds the current findings by their kind. It is never changed in place, and the zero value is empty.
type Ledger map[string]entry

type entry struct {
	Finding
	due       time.Time
	confirmed bool // It was still found when it was due. That holds for as long as its kind lasts, whatever the subject.
}

// Update returns the ledger after a look that has found these findings and no others.
func (l Ledger) Update(now time.Time, findings []Finding) Ledger {
	next := make(Ledger, len(findings))
	for _, f := range findings {
		e := l[f.Kind]
		if e.Finding != f {
			e.Finding, e.due = f, now.Add(f.Wait)
		}
		e.confirmed = e.confirmed || !now.Before(e.due)
		next[f.Kind] = e
	}
	return next
}

// Confirms reports whether the finding of a kind is to be reported.
func (l Ledger) Confirms(kind string) bool { return l[kind].confirmed }

// NextLook returns the planned time of the next look, brought forward to when a finding is due.
func (l Ledger) NextLook(planned time.Time) time.Time {
	for _, e := range l {
		if !e.confirmed && e.due.Before(planned) {
			planned = e.due
		}
	}
	return planned
}
