package measure

import (
	"math"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// at is so many seconds after the fault.
func at(seconds float64) time.Time {
	return time.Unix(1000, 0).Add(time.Duration(seconds * float64(time.Second)))
}

func record(worker string, what load.What, from, to float64, err string) load.Record {
	return load.Record{Worker: worker, What: what, Begin: at(from), End: at(to), Err: err}
}

// played ends 10 s after the fault, and has no leader in the first second.
func played(records ...load.Record) load.Play {
	p := load.Play{Began: at(-10), Fault: at(0), Ended: at(10), Apps: map[string][]load.Record{load.Ours: records}}
	for t := p.Began; t.Before(p.Ended); t = t.Add(100 * time.Millisecond) {
		if !t.After(at(0)) || !t.Before(at(1)) {
			p.Beats = append(p.Beats, t)
		}
	}
	return p
}

func TestFiguresOfAPlay(t *testing.T) {
	excepted := record("put 0", load.Put, 2, 2, "EOF")
	excepted.Excepted = "so"
	event := func(second float64, err string) load.Record {
		return record("watch 0", load.Event, second, second, err)
	}
	get := func(from, to float64) load.Record { return record("get 0", load.Get, from, to, "") }
	quiet := func(what load.What) load.Record { return record("quiet 0", what, 1, 1, "") }
	for name, c := range map[string]struct {
		records []load.Record
		key     Key
		want    float64
	}{
		"the losses of one kind of worker":   {[]load.Record{excepted, record("put 1", load.Put, 3, 3, "EOF"), record("txn 0", load.Txn, 3, 3, "EOF")}, Key{Writes, habit.Put}, 2},
		"a call after the end is no loss":    {[]load.Record{record("put 0", load.Put, 11, 12, "EOF")}, Key{Writes, habit.Put}, 0},
		"a wait leaves out the election":     {[]load.Record{get(0, 1.5)}, Key{Wait, habit.Get}, 0.5},
		"a rest is no wait":                  {[]load.Record{get(1, 1.1), get(9, 9.2)}, Key{Wait, habit.Get}, 0.2},
		"a watch waits between its events":   {[]load.Record{event(2, ""), event(5, ""), event(7.5, ""), event(9.9, "")}, Key{Wait, habit.Watch}, 3},
		"one that hangs waits until the end": {[]load.Record{event(2, "")}, Key{Wait, habit.Watch}, 8},
		"one that has ended waits no more":   {[]load.Record{event(2, ""), event(3, "EOF")}, Key{Wait, habit.Watch}, 1},
		"latency precedes the fault":         {[]load.Record{get(-9, -6), get(-2, -1.9), get(2, 4)}, Key{Latency, habit.Get}, 0.1},
		"progress is counted":                {[]load.Record{quiet(load.QuietOpened), quiet(load.QuietEvent)}, Key{Measure: ExtraProgress}, 1},
		"but delivers no final write":        {[]load.Record{quiet(load.QuietOpened), quiet(load.QuietEvent)}, Key{QuietWatches, "quiet"}, 1},
	} {
		if got := Of(played(c.records...), load.Ours).At(c.key).Value; math.Abs(got-c.want) > 1e-6 {
			t.Errorf("%s: %s is %g, want %g", name, c.key, got, c.want)
		}
	}
}
