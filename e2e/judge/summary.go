package judge

import (
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// Summary holds the statistics of one application in one run. Unless a field says otherwise, it covers the period that
// was given to [Sum].
type Summary struct {
	// LongestWait is the longest wait of any worker since the start of the fault, in wall-clock time.
	LongestWait Wait `json:"longestWait"`

	// Longest holds the longest interruption for each kind of worker. Unlike LongestWait, it excludes leaderless time,
	// as the time limit for a failover does.
	Longest map[string]Interruption `json:"longest"`
	// Failed is the number of errors for each kind of worker.
	Failed map[string]int `json:"failed"`
	// Unknown is the number of failed writes that may have been applied.
	Unknown int `json:"unknown"`
	// LeasesLost is the number of lost leases that could have been renewed, because the cluster was available for at
	// least 2 s of the last [load.LeaseTTL].
	LeasesLost int `json:"leasesLost"`
	// Cut is the number of connections that closed after they had been open for more than a second.
	Cut int `json:"cut"`

	// Overwritten is the number of keys that [LateWrites] reports for the whole run.
	Overwritten int `json:"overwritten"`
	// EventsLost is the number of events in the whole run that a watch skipped although it delivered later ones.
	EventsLost int `json:"eventsLost"`
	// EventsDoubled is the number of duplicate events that watches delivered in the whole run.
	EventsDoubled int `json:"eventsDoubled"`
}

// enough is for how long of a lease's life the cluster has to serve, so that its owner can renew it.
const enough = 2 * time.Second

// Sum returns an application's statistics for the period between from and the end of the run. The start is usually
// p.Fault or p.Healed.
func Sum(app []load.Record, p load.Play, from time.Time) Summary {
	s := Summary{Longest: map[string]Interruption{}, Failed: map[string]int{}, Overwritten: len(LateWrites(app, p))}
	s.LongestWait = LongestWait(Waits(app, p), "")
	for _, i := range interruptions(app, p, from) {
		if longest, ok := s.Longest[i.Kind]; !ok || i.For > longest.For {
			s.Longest[i.Kind] = i
		}
	}
	without := outages(p)
	for _, r := range app {
		if !r.End.Before(from) && r.End.Before(p.Ended) {
			s.count(r, without)
		}
	}
	for _, f := range flaws(app, p) {
		switch f.what {
		case lost:
			s.EventsLost++
		case doubled:
			s.EventsDoubled++
		}
	}
	return s
}

func (s *Summary) count(r load.Record, without spans) {
	if r.Err != "" {
		s.Failed[kind(r.Worker)]++
	}
	if r.Maybe && wrote(r) {
		s.Unknown++
	}
	switch {
	case r.What == load.Lost && load.LeaseTTL-without.within(r.End.Add(-load.LeaseTTL), r.End) >= enough:
		s.LeasesLost++
	case r.What == load.Disconnected && r.End.Sub(r.Begin) > time.Second: // not an attempt to connect
		s.Cut++
	}
}

// FailedCalls returns the sum of [Summary.Failed] over all kinds of worker.
func (s Summary) FailedCalls() (sum int) {
	for _, n := range s.Failed {
		sum += n
	}
	return sum
}
