package measure

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Of returns the figures [OfBothClients] for the application of one client.
func Of(p load.Play, client string) (f Figures) {
	app := p.Apps[client]
	f.countLosses(app, p)
	f.addWaits(app, p)
	f.addLatencies(app, p)
	for _, text := range judge.LateWrites(app, p) {
		f.Count(Key{Measure: LateWrites}, text)
	}
	for _, r := range loss.HeldLocks(app, p) {
		f.Count(Key{Measure: HeldLocks}, describe(r, p))
	}
	for _, r := range app {
		if loss.IsProgress(r) {
			f.Count(Key{Measure: ExtraProgress}, describe(r, p))
		}
	}
	return f
}

func (f *Figures) countLosses(app []load.Record, p load.Play) {
	// A progress notification does not show that its watch has lasted.
	for _, l := range loss.All(slices.DeleteFunc(slices.Clone(app), loss.IsProgress), p) {
		f.Count(Key{Measure(l.Kind), habit.KindOf(l.Worker)}, describe(l.Record, p))
	}
}

func describe(r load.Record, p load.Play) string {
	text := fmt.Sprintf("%s, %s at %+.1f s", r.Worker, r.What, r.End.Sub(p.Fault).Seconds())
	if r.What == load.QuietEnded {
		return text + ": " + r.Value
	}
	if r.Err != "" {
		return text + ": " + r.Err
	}
	return text
}

// plainCalls wait for nothing but etcd.
var plainCalls = []load.What{load.Get, load.Put, load.Txn, load.Granted, load.Unlocked, habit.ReadBack, habit.Exchanged}

func (f *Figures) addWaits(app []load.Record, p load.Play) {
	leaderless := judge.Leaderless(p)
	for _, w := range Waits(app, p) {
		wait := habit.Period{From: w.Begin, To: w.End}.Within(habit.Period{From: p.Fault, To: p.Ended})
		served := wait.Length()
		for _, outage := range leaderless {
			served -= habit.Period{From: outage[0], To: outage[1]}.Within(wait).Length()
		}
		if longest := f.entry(Key{Wait, habit.KindOf(w.Worker)}); served.Seconds() > longest.Value {
			longest.Value = served.Seconds()
			longest.Example = fmt.Sprintf("%s from %+.1f s", w.Worker, wait.From.Sub(p.Fault).Seconds())
		}
	}
}

// Waits returns a record for each call, and for each silence of a busy watch. It leaves out the gaps between calls, so that
// neither a pause nor a rest counts as a wait.
func Waits(app []load.Record, p load.Play) (waits []load.Record) {
	latestEvent := map[string]load.Record{} // It has the watches that are open.
	for _, r := range app {
		switch {
		case isTimedCall(r):
			waits = append(waits, r)
		case r.What == load.Event && habit.KindOf(r.Worker) != habit.SlowReader:
			r.Begin = cmp.Or(latestEvent[r.Worker].End, r.End)
			r.Key = cmp.Or(r.Key, latestEvent[r.Worker].Key)
			if r.End.After(r.Begin) {
				waits = append(waits, r)
			}
			latestEvent[r.Worker] = r
			if r.Err != "" {
				delete(latestEvent, r.Worker)
			}
		}
	}
	for _, worker := range slices.Sorted(maps.Keys(latestEvent)) {
		silence := latestEvent[worker]
		silence.Begin, silence.End = silence.End, p.Ended
		waits = append(waits, silence)
	}
	return waits
}

// isTimedCall leaves out the Lock and Campaign RPCs, which queue behind holds of several seconds.
func isTimedCall(r load.Record) bool {
	takesMutex := r.What == load.Locked && habit.KindOf(r.Worker) == habit.Mutex
	return takesMutex || r.What == habit.Transferred || slices.Contains(plainCalls, r.What)
}

// latencyWindow ends with the first fault. A seed runs for about so long with its RTT before that.
const latencyWindow = 5 * time.Second

func (f *Figures) addLatencies(app []load.Record, p load.Play) {
	latencies := map[habit.Kind][]time.Duration{}
	for _, r := range app {
		isInWindow := r.End.Before(p.Fault) && p.Fault.Sub(r.End) < latencyWindow
		if kind := habit.KindOf(r.Worker); isInWindow && slices.Contains(plainCalls, r.What) {
			latencies[kind] = append(latencies[kind], r.End.Sub(r.Begin))
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(latencies)) {
		sorted := slices.Sorted(slices.Values(latencies[kind]))
		f.entry(Key{Latency, kind}).Value = sorted[len(sorted)*9/10].Seconds()
	}
}
