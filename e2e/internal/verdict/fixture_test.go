package verdict

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// at is so many seconds after the fault.
func at(seconds float64) time.Time {
	return time.Unix(1000, 0).Add(time.Duration(seconds * float64(time.Second)))
}

type records = []load.Record

// played has a fault of 6 s, and ends a second later. The cluster always serves, and the reader of each client gets
// nothing done for so many seconds after the fault.
func played(ours, official float64) load.Play {
	p := load.Play{Began: at(-1), Fault: at(0), Healed: at(6), Ended: at(7), Apps: map[string]records{}}
	for t := p.Began; t.Before(p.Ended); t = t.Add(50 * time.Millisecond) {
		p.Beats = append(p.Beats, t)
		for client, stuck := range map[string]float64{load.Ours: ours, load.Official: official} {
			if !t.After(p.Fault) || !t.Before(at(stuck)) {
				p.Apps[client] = append(p.Apps[client], load.Record{Worker: "get 0", What: load.Get, Begin: t, End: t})
			}
		}
	}
	return p
}

func with(p load.Play, ours, official records) load.Play {
	p.Apps = map[string]records{load.Ours: slices.Concat(ours, p.Apps[load.Ours]), load.Official: slices.Concat(official, p.Apps[load.Official])}
	return p
}

// withElection makes the first second of the fault leaderless.
func withElection(p load.Play) load.Play {
	p.Elections++
	p.Beats = slices.DeleteFunc(slices.Clone(p.Beats), func(t time.Time) bool { return t.After(at(0)) && t.Before(at(1)) })
	return p
}

// failure is that of a worker whose waits are not measured.
func failure(what load.What, from, to float64, err error) load.Record {
	return load.Record{Worker: "other 0", What: what, Begin: at(from), End: at(to), Err: err.Error()}
}

func of(worker habit.Kind, r load.Record) load.Record {
	r.Worker = worker.Worker(0)
	return r
}

func closedAt(seconds float64) load.Record {
	return load.Record{Worker: "client", What: load.Disconnected, Begin: at(-1), End: at(seconds)}
}

// named has the incident of a named scenario.
func named(changes ...func(*Facts)) Facts {
	f := Facts{Incidents: []Incident{{Period: habit.Period{From: at(0), To: at(6)}}}}
	for _, change := range changes {
		change(&f)
	}
	return f
}

// seed has one incident, in the first 6 s.
func seed(entry draw.Entry, kind draw.Kind, changes ...func(*Facts)) Facts {
	f := Facts{
		Relay:     entry == draw.Gateway,
		Plan:      draw.Plan{Members: 3, Entry: entry, Faults: []draw.Fault{{Kind: kind}}, App: load.Profile{TTL: load.LeaseTTL}},
		Incidents: []Incident{{Kind: kind, Members: []uint64{1}, Period: habit.Period{From: at(0), To: at(6)}}},
	}
	for _, change := range changes {
		change(&f)
	}
	return f
}

func atLeader(f *Facts)  { f.Incidents[0].HitLeader = true }
func relayed(f *Facts)   { f.Relay = true }
func distant(f *Facts)   { f.Plan.RTT = 600 * time.Millisecond }
func compacted(f *Facts) { f.Plan.Compacted = true }
func simulated(f *Facts) { f.Simulated = true }

// expect checks a single attempt, and that one of its rules or sentences contains the text.
func expect(t *testing.T, name string, got Verdict, want Outcome, text string) {
	t.Helper()
	outcome := Policy{attempts: 1, confirmations: 1, unjudged: 1}.Decide([]Attempt{got.Attempt})
	if why := fmt.Sprint(got.Attempt); outcome != want || !strings.Contains(why, text) {
		t.Errorf("%s: %s %s, want %s %q", name, outcome, why, want, text)
	}
}
