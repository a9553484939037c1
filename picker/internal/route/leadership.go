package route

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// shortestElection is half of etcd's default election timeout. A shorter gap in the checks is no outage.
const shortestElection = 500 * time.Millisecond

// abandonAfter is how long a call outlasts its member or its term, if that member may still answer it.
// It is two of etcd's default election timeouts.
const abandonAfter = 2 * time.Second

// leadership tracks leader changes by term, so that none is missed when the prober is replaced or
// forgets the leader in between.
type leadership struct {
	term      uint64
	lost      time.Time // of the previous snapshot
	recovered time.Time // when the last outage ended
	changed   time.Time // zero if no change was seen
	// mayHaveChanged also counts the end of an outage while no leader was known, as before a new
	// client's first login. That is enough to end what can be repeated.
	mayHaveChanged time.Time
}

func (l leadership) observe(now time.Time, s *prober.Snapshot) leadership {
	outageEnded := s.Lost.IsZero() && !l.lost.IsZero() && now.Sub(l.lost) >= shortestElection
	if outageEnded {
		l.recovered = now
	}
	if l.term == 0 {
		l.mayHaveChanged = l.recovered
	}
	l.lost = s.Lost
	switch {
	case s.Leader.ID == 0, s.Leader.Term == l.term:
	case l.term == 0:
		l.term, l.changed = s.Leader.Term, s.Leader.Since
	default:
		l.term, l.changed = s.Leader.Term, now
	}
	l.mayHaveChanged = schedule.Later(l.mayHaveChanged, l.changed)
	return l
}

// handedOverSince reports whether the leader has changed since t without an outage. The previous
// leader then gave up its role itself, so it is alive and will answer its writes.
func (l leadership) handedOverSince(t time.Time) bool {
	return t.Before(l.changed) && l.lost.IsZero() && !l.recovered.After(t)
}

// electedSince reports whether the leader has changed since t, and not by a handover.
func (l leadership) electedSince(t time.Time) bool {
	return t.Before(l.changed) && !l.handedOverSince(t)
}
