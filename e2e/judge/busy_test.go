package judge

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
)

// busy is a play of a correct store under a load that changes few keys at once, with writes that
// come long after they were given up.
func busy(seed uint64, records int) *story {
	rng := rand.New(rand.NewPCG(seed, 0))
	some := func(ms int) time.Duration { return time.Duration(1 + rng.IntN(ms*1e6)) }
	type call struct {
		load.Record
		happens time.Time
	}
	var all []call
	const workers = 12
	for w := range workers {
		now := at(0)
		for n := range records / workers {
			c := call{Record: load.Record{Worker: fmt.Sprint("w ", w), What: []load.What{load.Get, load.Put, load.Txn}[w%3], Key: fmt.Sprint("/k", rng.IntN(5))}}
			c.Begin = now.Add(some(5))
			c.happens = c.Begin.Add(some(5))
			c.End = c.happens.Add(some(5))
			if c.What != load.Get {
				c.Value = fmt.Sprint(w, ".", n)
				if rng.IntN(50) == 0 {
					c.Err, c.Maybe, c.happens = "timeout", true, c.Begin.Add(some(3000))
				}
			}
			now = c.End
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b call) int { return a.happens.Compare(b.happens) })
	s := &story{Play: load.Play{Began: at(0), Fault: at(0), Ended: at(60_000)}}
	held, rev := map[string]load.Change{}, int64(1)
	for _, c := range all {
		now := held[c.Key]
		if c.What == load.Txn {
			c.Expect = now.Rev
			if c.Other = rng.IntN(3) == 0; c.Other {
				c.Expect--
			}
		}
		switch {
		case c.What == load.Get, c.Other:
			c.Value, c.Rev = now.Value, now.Rev
		default:
			rev++
			held[c.Key] = load.Change{Rev: rev, Key: c.Key, Value: c.Value}
			s.History = append(s.History, held[c.Key])
			if c.Err == "" {
				c.Rev = rev
			}
		}
		s.app = append(s.app, c.Record)
	}
	return s
}

func TestBusyPlays(t *testing.T) {
	for seed := range uint64(3) {
		s := busy(seed, 4000)
		if got := s.safety(); len(got) > 0 {
			t.Errorf("seed %d: a correct store broke promises: %q", seed, got)
		}
		some := s.app[1000*(seed+1):]
		r := &some[slices.IndexFunc(some, func(r load.Record) bool { return r.What == load.Get })]
		old := s.History[slices.IndexFunc(s.History, func(c load.Change) bool { return c.Key == r.Key })]
		r.Rev, r.Value = old.Rev, old.Value
		if got := s.safety(); len(got) != 1 || !strings.HasPrefix(got[0], who(s.Play, *r)) {
			t.Errorf("seed %d: got %q, want the stale read: %s", seed, got, who(s.Play, *r))
		}
	}
}

func TestSearchGivesUpLoudly(t *testing.T) {
	// One read fits nowhere, so the search would have to try all subsets of the others. It cannot win the race with its timer.
	reads := slices.Repeat([]load.Record{{What: load.Get, Key: "/k0", Begin: at(0), End: at(10)}}, 64)
	reads[0].Rev, reads[0].Value = 5, "never written"
	play := load.Play{Began: at(0)}
	got := search(steps(reads, play)["/k0"], play, time.Nanosecond)
	if !strings.HasSuffix(got, "is not known: the search took more than 1ns") {
		t.Errorf("got %q", got)
	}
}

func BenchmarkSafety(b *testing.B) {
	s := busy(1, 20_000)
	for b.Loop() {
		s.safety()
	}
}
