package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// A round is who passed it, such as "110" for the first two of three members, and states are their
// initials: h(ealthy), s(uspect), u(nhealthy), ? (unknown). Rounds are 100 ms apart.
func TestHealthOverRounds(t *testing.T) {
	again := func(round string, n int) string { return strings.Repeat(round+" ", n) }
	for _, tt := range []struct{ name, rounds, want string }{
		{"nobody was asked yet", "", "???"},
		{"all are there", "111", "hhh"},
		{"one missed a round", "111 110", "hhs"},
		{"and is back with the next", "111 110 111", "hhh"},
		{"3 rounds are forgiven", "111 110 110 110", "hhs"},
		{"4 are not", "111 110 110 110 110", "hhu"},
		{"unless one was passed between them", "111 110 110 111 110 110", "hhs"},
		{"in an election nobody passes", "111 " + again("000", 50), "hhh"},
		{"which does not count between misses either", "111 110 110 000 000 110 110", "hhu"},
		{"a single endpoint", "1 " + again("0", 50), "h"},
		{"all but one", "111 " + again("001", 4), "uuh"},
		{"the first return is at once", "111 " + again("110", 4) + "111", "hhh"},
		{"after a relapse it takes 1 s", "111 " + again("110", 4) + "111 " + again("110", 4) + again("111", 10), "hhu"},
		{"and no more", "111 " + again("110", 4) + "111 " + again("110", 4) + again("111", 11), "hhh"},
		{"without a break", "111 " + again("110", 4) + "111 " + again("110", 4) + again("111", 9) + "110 " + again("111", 10), "hhu"},
		{"the second takes 2 s", "111 " + again("110", 4) + "111 " + again("110", 4) + again("111", 11) + again("110", 4) + again("111", 20), "hhu"},
		{"a minute later all is forgotten", "111 " + again("110", 4) + again("111", 602) + again("110", 4) + "111", "hhh"},
		{"where nobody else is usable it is back at once", "11 " + again("10", 4) + "11 " + again("10", 4) + "01", "sh"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := time.Unix(1000, 0)
			j, roles := New(now, timing.StallTolerance, false), slices.Repeat([]finding.Role{{Votes: true}}, len(tt.want))
			for range roles {
				j.Add()
			}
			for passes := range strings.FieldsSeq(tt.rounds) {
				now = now.Add(100 * time.Millisecond)
				round := finding.Round{Started: now}
				for _, passed := range passes {
					round.Results = append(round.Results, finding.Result{Passed: passed == '1', Witness: passed == '1'})
				}
				j.UpdateVerdicts(now, round, roles, finding.Tenure{})
			}
			got := ""
			for i := range roles {
				got += strings.Replace(string(j.Verdict(i).State), string(finding.Unknown), "?", 1)[:1]
			}
			if got != tt.want {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}
