package judge

import (
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// Summary is how an application fared.
type Summary struct {
	// LongestWait is in wall-clock time from the fault on. Longest, which is judged, excludes leaderless time.
	LongestWait Wait `json:"longestWait"`

	Longest    map[string]Interruption `json:"longest"`    // by kind of worker
	Failed     map[string]int          `json:"failed"`     // calls, by kind of worker
	Unknown    int                     `json:"unknown"`    // writes that failed, but may have happened
	LeasesLost int                     `json:"leasesLost"` // that their owners could have kept
	Cut        int                     `json:"cut"`        // connections that ended, of those that had worked

	// In the whole play.
	Overwritten   int `json:"overwritten"` // keys, see [LateWrites]
	EventsLost    int `json:"eventsLost"`  // newer ones came
	EventsDoubled int `json:"eventsDoubled"`
}

// enough is for how long of a lease's life the cluster has to serve, so that its owner can renew it.
const enough = 2 * time.Second

// Sum sums up what an application saw from a moment on: the fault, or its repair.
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

// Worst is the longest interruption of any worker.
func (s Summary) Worst() (worst Interruption) {
	for _, i := range s.Longest {
		if i.For > worst.For {
			worst = i
		}
	}
	return worst
}

// FailedCalls are all of them.
func (s Summary) FailedCalls() (sum int) {
	for _, n := range s.Failed {
		sum += n
	}
	return sum
}
