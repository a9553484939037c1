package scenario

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// SlowLeader is what a scenario expects of shims that run with --move-slow-leader. With the zero
// value, they run without that flag.
type SlowLeader int

// The expectations.
const (
	LeaderMoves SlowLeader = iota + 1 // once; no call fails, and Put latency recovers
	LeaderStays
)

// recoveryTime is how soon after the fault Put latency must be back within twice its healthy value.
const recoveryTime = 15 * time.Second

func (sc Scenario) shimFlags(o Options) []string {
	if sc.SlowLeader == 0 {
		return sc.ShimFlags
	}
	return slices.Concat([]string{"--move-slow-leader"}, o.rootFlags(), sc.ShimFlags)
}

// checkElections returns a sentence if the leadership did not change as expected.
func (s SlowLeader) checkElections(p load.Play) []string {
	want, expected := map[SlowLeader]int{LeaderMoves: 1, LeaderStays: 0}[s]
	if !expected || p.Elections == want {
		return nil
	}
	return []string{fmt.Sprintf("the leadership changed %d times, want %d", p.Elections, want)}
}

// checkRecovery returns a sentence if Puts are still slow after recoveryTime.
func (s SlowLeader) checkRecovery(p load.Play) []string {
	if s != LeaderMoves {
		return nil
	}
	healthy := medianPutLatency(p.Apps[load.Ours], p.Began, p.Fault)
	after := medianPutLatency(p.Apps[load.Ours], p.Fault.Add(recoveryTime), p.Healed)
	switch {
	case after == 0:
		return []string{fmt.Sprintf("no Put began after the first %v of the fault, so recovery was not measured", recoveryTime)}
	case after > 2*healthy:
		return []string{fmt.Sprintf("the median Put took %v after %v, and %v before the fault", after, recoveryTime, healthy)}
	}
	return nil
}

// medianPutLatency is zero if no Put began in the period.
func medianPutLatency(app []load.Record, from, to time.Time) time.Duration {
	var latencies []time.Duration
	for _, r := range app {
		if r.What == load.Put && r.Begin.After(from) && r.Begin.Before(to) {
			latencies = append(latencies, r.End.Sub(r.Begin))
		}
	}
	if len(latencies) == 0 {
		return 0
	}
	slices.Sort(latencies)
	return latencies[len(latencies)/2]
}
