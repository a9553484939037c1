package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// requestTimeout is etcd's default.
const requestTimeout = 7 * time.Second

// checkTiming applies the rules that a busy machine can break.
func (t trial) checkTiming() []string {
	bad := slices.Concat(t.checkConnections(), t.checkWaits(func(judge.Wait) bool { return false }))
	if t.Contended {
		// The official client's wait for the lock would excuse as long a wait of any of our workers.
		bad = append(bad, t.checkWaits(func(w judge.Wait) bool { return habit.Kind(w.Kind) == habit.Mutex })...)
	}
	return slices.Concat(bad, t.checkHandovers(), t.checkRecovery())
}

func (t trial) waits(client string, from time.Time) []judge.Wait {
	t.play.Fault = from
	return judge.Waits(t.play.Apps[client], t.play)
}

// served is the part of a wait in which the cluster served others.
func served(w judge.Wait) time.Duration { return w.For - w.Leaderless }

func longestServed(waits []judge.Wait) (longest time.Duration) {
	for _, w := range waits {
		longest = max(longest, served(w))
	}
	return longest
}

// checkWaits limits each wait that a failover ends. The others are compared with the official client's.
func (t trial) checkWaits(leftOut func(judge.Wait) bool) (bad []string) {
	officialExcepted := loss.ExceptedWaitsOf(t.official())
	official := slices.DeleteFunc(t.waits(load.Official, t.judgedFrom()), func(w judge.Wait) bool {
		return leftOut(w) || officialExcepted.Cover(w.Worker, w.From)
	})
	officialLongest, officialServed := judge.LongestWait(official, ""), longestServed(official)
	limit, excepted := cmp.Or(t.MaxWait, Patience), loss.ExceptedWaitsOf(t.ours())
	var longest, worst judge.Wait
	for _, w := range slices.DeleteFunc(t.waits(load.Ours, t.judgedFrom()), leftOut) {
		allowed := limit
		if !t.failoverEnds(w) {
			if excepted.Cover(w.Worker, w.From) {
				continue
			}
			allowed += officialServed
		}
		allowed += t.timeAtLostLeader(w)
		if served(w) > max(allowed, served(worst)) {
			worst = w
		}
		if w.For > longest.For {
			longest = w
		}
	}
	// A slow cluster looks like a series of short outages, so grey faults are also judged by the clock.
	if t.Grey && longest.For > officialLongest.For+limit {
		bad = append(bad, fmt.Sprintf("%s waited %v, the official client %v", longest.Worker, longest, officialLongest))
	}
	if served(worst) > 0 {
		bad = append(bad, fmt.Sprintf("%s waited %.1f s, not counting leaderless time", worst.Worker, served(worst).Seconds()))
	}
	return bad
}

// timeAtLostLeader returns how much of a wait has passed, after the election, until a write of its worker failed at the lost
// leader. No failover may end such a write before etcd's request timeout. The contenders of a mutex wait for each other's writes.
func (t trial) timeAtLostLeader(w judge.Wait) (longest time.Duration) {
	if t.Relay { // It closes the connection at once.
		return 0
	}
	for _, l := range loss.All(t.ours(), t.play) {
		holdsUp := l.Worker == w.Worker || isOf(l, habit.Mutex) && habit.Kind(w.Kind) == habit.Mutex
		if holdsUp && l.Begin.Before(w.From.Add(w.For)) && t.wasAtLostLeader(l) {
			longest = max(longest, min(l.End.Sub(w.From), requestTimeout)-w.Leaderless)
		}
	}
	return longest
}

// failoverEnds reports whether another member could have ended a wait without failing a call.
func (t trial) failoverEnds(w judge.Wait) bool {
	waitsForLeader := t.WritesWait && slices.Contains([]habit.Kind{habit.Put, habit.Txn, habit.Mutex}, habit.Kind(w.Kind))
	return !waitsForLeader && !t.Calm && !t.Grey
}

// checkConnections requires that no connection from before the fault is given up without need. A later one is a
// spare: it is dropped unused if the old one answers again.
func (t trial) checkConnections() []string {
	if !t.Calm {
		return nil
	}
	old := slices.DeleteFunc(slices.Clone(t.ours()), func(r load.Record) bool { return r.What != load.Disconnected || r.Begin.After(t.play.Fault) })
	ours, official := judge.Sum(old, t.play, t.judgedFrom()).Cut, judge.Sum(t.official(), t.play, t.judgedFrom()).Cut
	if ours <= official {
		return nil
	}
	return []string{fmt.Sprintf("%d working connections were given up, %d by the official client, although no failover was needed", ours, official)}
}

// RecoveryTime is how soon after the leader has become slow Put latency must be back within twice its healthy value.
const RecoveryTime = 15 * time.Second

// checkRecovery returns a sentence if Puts are still slow after RecoveryTime.
func (t trial) checkRecovery() []string {
	if !t.LeaderMoves {
		return nil
	}
	p := t.play
	healthy := medianPutLatency(t.ours(), p.Began, p.Fault)
	after := medianPutLatency(t.ours(), p.Fault.Add(RecoveryTime), p.Healed)
	switch {
	case after == 0:
		return []string{fmt.Sprintf("no Put began after the first %v of the fault, so recovery was not measured", RecoveryTime)}
	case after > 2*healthy:
		return []string{fmt.Sprintf("the median Put took %v after %v, and %v before the fault", after, RecoveryTime, healthy)}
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
