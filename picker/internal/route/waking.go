package route

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

// waking holds writes while the prober checks a member that it had spared, for at most leaderWait.
type waking struct{ since time.Time }

func (w *waking) holdsWrites(t Topology, wake *schedule.Schedule) bool {
	switch {
	case !t.Snapshot.Resting:
		w.since = time.Time{}
		return false
	case w.since.IsZero() && !t.Busy:
		return true
	case w.since.IsZero():
		w.since = wake.Now
	}
	holds := wake.WaitUntil(w.since.Add(leaderWait))
	if !holds && !t.Busy {
		w.since = time.Time{}
	}
	return holds
}
