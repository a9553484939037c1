package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// epoch is when the clock of each bubble begins.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// Event is a line of a timeline.
type Event struct {
	At    time.Time
	What  string
	Where []string // Hosts, or directions such as "m1>m2" and "m1<>m2".
}

// String gives the time in seconds since the bubble began.
func (e Event) String() string {
	line := fmt.Sprintf("%8.3f  %s", e.At.Sub(epoch).Seconds(), e.What)
	if len(e.Where) > 0 {
		line += ": " + strings.Join(e.Where, " ")
	}
	return line
}

type timeline struct {
	mu     sync.Mutex
	events []Event
}

// add makes one event of the same thing at several places.
func (t *timeline) add(what, where string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := len(t.events) - 1; last < 0 || t.events[last].What != what || !t.events[last].At.Equal(time.Now()) {
		t.events = append(t.events, Event{At: time.Now(), What: what})
	}
	last := &t.events[len(t.events)-1]
	from, to, _ := strings.Cut(where, ">")
	if reverse := slices.Index(last.Where, to+">"+from); reverse >= 0 {
		last.Where[reverse] = to + "<>" + from
	} else if where != "" {
		last.Where = append(last.Where, where)
	}
}

// Timeline returns what has happened to the network, its processes and the leadership.
func (n *Network) Timeline() []Event {
	n.timeline.mu.Lock()
	defer n.timeline.mu.Unlock()
	return slices.Clone(n.timeline.events)
}

func describe(f cluster.Fault) string {
	var parts []string
	for part, applies := range map[string]bool{
		"packets are dropped":                           f.Drop,
		"large packets are dropped":                     f.DropLarge,
		"requests are dropped":                          f.DropRequests,
		fmt.Sprint("packets are late by ", f.Delay):     f.Delay > 0,
		fmt.Sprint(f.BitsPerSecond, " bit/s pass"):      f.BitsPerSecond > 0,
		fmt.Sprint(100*f.Loss, "% of packets are lost"): f.Loss > 0,
	} {
		if applies {
			parts = append(parts, part)
		}
	}
	slices.Sort(parts)
	return cmp.Or(strings.Join(parts, ", "), "packets pass")
}
