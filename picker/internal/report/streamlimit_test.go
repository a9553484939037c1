package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// count shows the shortage connections with these numbers of streams and a limit of 100. It returns the keys of its findings.
func (s *streamShortage) count(second int, held ...int64) string {
	var usages []streamUsage
	for _, n := range held {
		usages = append(usages, streamUsage{held: n, limit: 100, isReserve: true})
	}
	var keys []string
	for _, f := range s.observe(usages, new(schedule.New(time.Unix(int64(second), 0)))) {
		keys = append(keys, f.Key)
	}
	return strings.Join(keys, ", ")
}

func TestWarningComesWhenTheLossOfOneMemberWouldFillTheOthers(t *testing.T) {
	for _, tt := range []struct {
		held []int64
		want string
	}{
		{[]int64{65, 65, 65}, ""},
		{[]int64{66, 65, 65}, "no reserve"},
		{[]int64{98, 98, 0}, "full, no reserve"},
		{[]int64{98, 0, 0}, "full"},
		{[]int64{79, 78, 78, 78, 78}, ""},
		{[]int64{79, 79, 78, 78, 78}, "no reserve"},
		{[]int64{97}, ""},
		{[]int64{98}, "full"},
	} {
		var s streamShortage
		s.count(0, tt.held...)
		if got := s.count(1, tt.held...); got != tt.want {
			t.Errorf("%v: got %q, want %q", tt.held, got, tt.want)
		}
	}
}

func TestMovingStreamsCauseNoWarning(t *testing.T) {
	var s streamShortage
	for second, held := range [][]int64{{50, 50, 50}, {50, 75, 75}, {0, 75, 75}, {50, 75, 75}} {
		if got := s.count(second, held...); got != "" {
			t.Errorf("%v: got %q", held, got)
		}
	}
}

func TestWarningThatComesBackOutlastsTheDipsOfItsLoad(t *testing.T) {
	const period, burst, pause = 15, 3, 3600 // These are seconds.
	var s streamShortage
	second, isRaised := 0, false
	// play returns the seconds at which the warning has begun or ended, counted from the first burst.
	play := func(bursts int) (changes []int) {
		for i := range period*bursts + pause {
			held := int64(50)
			if i < period*bursts && i%period < burst {
				held = 70
			}
			if warns := s.count(second, held, held, held) != ""; warns != isRaised {
				changes, isRaised = append(changes, i), warns
			}
			second++
		}
		return changes
	}
	if got, want := play(400), []int{1, 12, 16, 399*period + 2 + 300}; !slices.Equal(got, want) {
		t.Errorf("in 400 bursts, the warning has changed %d times, first at %v, want at %v", len(got), got[:min(len(got), 6)], want)
	}
	if got, want := play(1), []int{1, 12}; !slices.Equal(got, want) {
		t.Errorf("in a single burst an hour later, the warning has changed at %v, want at %v", got, want)
	}
}

func TestOnlyMembersThatCanTakeStreamsAreAReserve(t *testing.T) {
	snapshot := &prober.Snapshot{Members: []prober.Member{
		{Endpoint: "ejected", State: prober.Unhealthy, ID: 1},
		{Endpoint: "never reached", State: prober.Unhealthy},
		{Endpoint: "draining", State: prober.Excluded, Draining: true},
		{Endpoint: "removed", State: prober.Excluded, NotInCluster: true},
		{Endpoint: "learner", State: prober.Excluded},
	}}
	var statuses []conns.Status
	for _, m := range snapshot.Members {
		statuses = append(statuses, conns.Status{Conn: &inflight.Conn{}, Endpoint: prober.Endpoint{Address: m.Endpoint}, Member: m.State})
	}
	statuses = append(statuses, conns.Status{Conn: &inflight.Conn{}, Endpoint: statuses[0].Endpoint, Fallback: true})
	got := slices.DeleteFunc(streamUsageOf(statuses, snapshot), func(u streamUsage) bool { return !u.isReserve })
	if len(got) != 2 || got[0].address != "ejected" || got[1].address != "draining" {
		t.Errorf("got %v, want the ejected and the draining member", got)
	}
}
