package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// played is a play of 8 s with a fault from 1 s to 7 s, in which the readers of the two clients got nothing
// done for some time after the fault.
func played(ours, official time.Duration, more ...load.Record) load.Play {
	began := time.Now()
	at := func(d time.Duration) time.Time { return began.Add(d) }
	p := load.Play{Began: began, Fault: at(time.Second), Healed: at(7 * time.Second), Ended: at(8 * time.Second), Apps: map[string][]load.Record{}}
	for t := time.Duration(0); t < 8*time.Second; t += 50 * time.Millisecond {
		p.Beats = append(p.Beats, at(t))
		for client, stuck := range map[string]time.Duration{load.Ours: ours, load.Official: official} {
			if t <= time.Second || t >= time.Second+stuck {
				p.Apps[client] = append(p.Apps[client], load.Record{Worker: "get 0", What: load.Get, Begin: at(t), End: at(t)})
			}
		}
	}
	for _, r := range more {
		r.Begin, r.End = at(500*time.Millisecond), at(2*time.Second)
		p.Apps[load.Ours] = append(p.Apps[load.Ours], r)
	}
	return p
}

func TestRules(t *testing.T) {
	cut, calm := Scenario{}, Scenario{Calm: true}
	lost := load.Record{Worker: "lease 0", What: load.Lost}
	closed := load.Record{Worker: "client", What: load.Disconnected}
	failed := load.Record{Worker: "lease 0", What: load.Granted, Err: "connection reset"}
	bothLose := played(6*time.Second, 6*time.Second, lost)
	bothLose.Apps[load.Official] = bothLose.Apps[load.Ours]
	slowCluster := played(5*time.Second, time.Second)
	slowCluster.Beats = []time.Time{slowCluster.Began}
	deadCluster := played(0, 0)
	deadCluster.Ended = deadCluster.Ended.Add(time.Minute)
	for _, c := range []struct {
		name string
		sc   Scenario
		play load.Play
		want Status
		why  string
	}{
		{"ours goes on", cut, played(time.Second, 5*time.Second), Passed, ""},
		{"ours waits", cut, played(3*time.Second, 5*time.Second), Failed, "get 0 waited 3.0 s"},
		{"nobody waits", cut, played(0, time.Second), Inconclusive, "did not get stuck"},
		{"a lease is lost", cut, played(0, 5*time.Second, lost), Failed, "1 leases were lost"},
		{"etcd revokes it", Scenario{Revoked: "so"}, played(0, 5*time.Second, lost), Passed, ""},
		{"nobody was to wait", calm, played(0, 0), Passed, ""},
		{"a member is left for nothing", calm, played(0, 0, closed), Failed, "1 working connections were given up"},
		{"no member was in reach", Scenario{Calm: true, Apart: true}, bothLose, Passed, ""},
		{"only our lease is lost out of reach", Scenario{Calm: true, Apart: true}, played(0, 0, lost), Failed, "lost leases: 1, official client 0"},
		{"only our write fails", calm, played(0, 0, failed), Failed, "failed writes: 1, official client 0"},
		{"the scenario names that exception", Scenario{Calm: true, Exceptions: []Exception{{Loss: judge.FailedWrites}}}, played(0, 0, failed), Passed, ""},
		{"a grey fault stalls nobody", Scenario{Grey: true}, played(0, 0, closed), Passed, ""},
		{"only ours waits for a slow cluster", Scenario{Grey: true}, slowCluster, Failed, "get 0 waited 5.0 s"},
		{"nothing works", calm, deadCluster, Inconclusive, "served nobody"},
		{"a tighter limit is missed", Scenario{Calm: true, MaxWait: time.Second}, played(1500*time.Millisecond, 0), Failed, "1.5 s"},
	} {
		got := c.sc.judge(c.play, verdict.Facts{})
		if why := fmt.Sprint(got.Why); got.Status != c.want || !strings.Contains(why, c.why) {
			t.Errorf("%s: %s %s, want %s %q", c.name, got.Status, why, c.want, c.why)
		}
	}
}

func TestNamesAreUnique(t *testing.T) {
	seen := map[string]bool{}
	for _, sc := range List {
		if seen[sc.Name] || sc.About == "" || sc.Act == nil {
			t.Errorf("%q is not a scenario of its own", sc.Name)
		}
		seen[sc.Name] = true
	}
}
