package judge

import (
	"reflect"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// every is the moments of something that happens every 50 ms, but for the times between each two
// further arguments.
func every(from, to int, but ...int) (all []time.Time) {
	for ms := from; ms <= to; ms += 50 {
		for len(but) > 0 && ms >= but[1] {
			but = but[2:]
		}
		if len(but) == 0 || ms <= but[0] {
			all = append(all, at(ms))
		}
	}
	return all
}

func TestInterruption(t *testing.T) {
	for _, c := range []struct {
		name        string
		done, beats []time.Time
		from, lasts int // ms
	}{
		{"calm", every(-1000, 5000), every(-1000, 5000), 0, 50},
		{"stuck", every(-1000, 5000, 100, 2000), every(-1000, 5000), 100, 1900},
		{"stuck at the end", every(-1000, 6000, 3000, 5500), every(-1000, 5000), 3000, 2000},
		{"never done", nil, every(-1000, 5000), 0, 5000},
		{"stuck before the fault", every(-1000, 5000, -900, 200), every(-1000, 5000), 0, 200},
		{"an election", every(-1000, 5000, 100, 1500), every(-1000, 5000, 100, 1500), 0, 50},
		{"slower than an election", every(-1000, 5000, 100, 1900), every(-1000, 5000, 50, 1500), 100, 400},
		{"stuck before an election and after it", every(-1000, 5000, 100, 3000), every(-1000, 5000, 1000, 2000), 100, 1900},
		{"a short break of the beats is no election", every(-1000, 5000, 100, 350), every(-1000, 5000, 100, 350), 100, 250},
		{"the beats end first", every(-1000, 4000), every(-1000, 4000), 0, 50},
		{"nobody beat", every(-1000, 5000, 100, 1500), nil, 100, 1400},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := load.Play{Began: at(-1000), Fault: at(0), Healed: at(1000), Ended: at(5000), Beats: c.beats}
			app := []load.Record{{Worker: "txn 1", What: load.Txn, End: at(1000), Err: "timeout"}}
			for _, end := range c.done {
				app = append(app, load.Record{Worker: "txn 1", What: load.Txn, End: end}, load.Record{Worker: "txn 1", What: load.Get, End: end.Add(5)})
			}
			want := Interruption{"txn", "txn 1", at(c.from), time.Duration(c.lasts) * time.Millisecond}
			if got := Sum(app, p, p.Fault).Longest["txn"]; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

func TestSum(t *testing.T) {
	s := calm()
	s.forget("watch 1", 2)
	s.app = append(s.app, *s.the("watch 1", 0),
		load.Record{Worker: "client", What: load.Disconnected, Begin: at(-900), End: at(20)},
		load.Record{Worker: "client", What: load.Disconnected, Begin: at(-990), End: at(20)},
		load.Record{Worker: "lease 1", What: load.Lost, End: at(30)},
	)
	s.safety() // sorts
	got := Sum(s.app, s.Play, s.Fault)
	if put := got.Longest["put"]; put.Worker != "put 1" || put.For != time.Second {
		t.Errorf("the longest interruption of a put: %v", put)
	}
	if n := got.FailedCalls(); n != 5 {
		t.Errorf("%d calls failed", n)
	}
	got.Longest = nil
	want := Summary{Failed: map[string]int{"put": 3, "lock": 2}, Unknown: 2, LeasesLost: 1, Cut: 1, EventsLost: 1, EventsDoubled: 1}
	want.LongestWait = Wait{Kind: "put", Worker: "put 1", From: s.Fault, For: time.Second}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestLeasesThatNobodyCouldKeep(t *testing.T) {
	lost := []load.Record{{Worker: "lease 1", What: load.Lost, End: at(4900)}}
	for outage, want := range map[int]int{2900: 1, 3300: 0} { // ms, of the 5 s that a lease lives
		p := load.Play{Began: at(-1000), Fault: at(0), Ended: at(5000), Beats: every(-1000, 5000, 500, 500+outage)}
		if got := Sum(lost, p, p.Fault).LeasesLost; got != want {
			t.Errorf("the cluster served nobody for %d ms: %d leases lost, want %d", outage, got, want)
		}
	}
}
