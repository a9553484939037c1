package judge

import (
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Interruption is the time between two successful operations of a worker, not counting the periods of [Leaderless], in
// which no client could have made progress.
type Interruption struct {
	// Kind is the first word of Worker: "get", "put", "txn", "watch", "lock", or "own" for one of
	// [load.Config.Writers].
	Kind string `json:"kind"`
	// Worker names the worker, as in [load.Record.Worker].
	Worker string `json:"worker"`
	// From is the time at which the interruption began.
	From time.Time `json:"from"`
	// For is the duration of the interruption, without leaderless time.
	For time.Duration `json:"nanoseconds"`
}

// successes are what each kind of worker is there for. Those that call the Lock and Campaign RPCs are left
// out, because they wait for long holds. Package verdict limits how long their locks stay free.
var successes = map[string][]load.What{
	"get": {load.Get}, "put": {load.Put}, "txn": {load.Txn}, "own": {load.Put, load.Txn}, "watch": {load.Event}, "lock": {load.Locked},
}

func kind(worker string) string {
	first, _, _ := strings.Cut(worker, " ")
	return first
}

// interruptions are the waits without their leaderless time.
func interruptions(app []load.Record, p load.Play, from time.Time) (all []Interruption) {
	for _, w := range waitsFrom(app, p, from) {
		all = append(all, Interruption{w.Kind, w.Worker, w.From, w.For - w.Leaderless})
	}
	return all
}

// waitsFrom are the times between two successes of each worker, from a moment on until the end of the play.
func waitsFrom(app []load.Record, p load.Play, from time.Time) (all []Wait) {
	done := map[string][]time.Time{} // by worker; of some there is none
	for _, r := range app {
		if what, measured := successes[kind(r.Worker)]; measured {
			times := done[r.Worker]
			if slices.Contains(what, r.What) && r.Err == "" && r.End.After(from) && r.End.Before(p.Ended) {
				times = append(times, r.End)
			}
			done[r.Worker] = times
		}
	}
	rested, leaderless := rests(app), outages(p)
	restedWithoutBeats := leaderless.intersect(rested)
	for _, worker := range slices.Sorted(maps.Keys(done)) {
		idle := rested
		if kind(worker) == "watch" {
			idle = restedWithoutBeats // A watch goes on during a rest, as long as there is something to deliver.
		}
		last := from
		for _, t := range append(done[worker], p.Ended) {
			all = append(all, Wait{
				Kind: kind(worker), Worker: worker, From: last, For: t.Sub(last) - idle.within(last, t),
				Leaderless: leaderless.within(last, t) - restedWithoutBeats.within(last, t),
			})
			last = t
		}
	}
	return all
}

// spans are times from one moment to another. They are in order, and do not overlap.
type spans [][2]time.Time

// outages are the times in which the cluster served nobody: between two beats that are far apart.
func outages(p load.Play) (all spans) {
	const far = 250 * time.Millisecond
	beats := append(slices.Clip(p.Beats), p.Ended)
	for i, next := range beats[1:] {
		if next.Sub(beats[i]) > far {
			all = append(all, [2]time.Time{beats[i], next})
		}
	}
	return all
}

// rests are the times in which the application was told to make no call.
func rests(app []load.Record) (all spans) {
	for _, r := range app {
		if r.What == habit.Rested {
			all = append(all, [2]time.Time{r.Begin, r.End})
		}
	}
	return all
}

// overlapping returns the spans that cover any of a time.
func (s spans) overlapping(from, to time.Time) spans {
	s = s[sort.Search(len(s), func(i int) bool { return s[i][1].After(from) }):]
	return s[:sort.Search(len(s), func(i int) bool { return !s[i][0].Before(to) })]
}

// within is how much of a time the spans cover.
func (s spans) within(from, to time.Time) (sum time.Duration) {
	for _, o := range s.overlapping(from, to) {
		sum += max(0, min(to.Sub(from), o[1].Sub(from))-max(0, o[0].Sub(from)))
	}
	return sum
}

// intersect returns the times that both cover.
func (s spans) intersect(other spans) (all spans) {
	for _, o := range other {
		for _, span := range s.overlapping(o[0], o[1]) {
			if span[0].Before(o[0]) {
				span[0] = o[0]
			}
			if span[1].After(o[1]) {
				span[1] = o[1]
			}
			all = append(all, span)
		}
	}
	return all
}
