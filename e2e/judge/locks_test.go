package judge

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// contention is a run of two workers of a kind. The first one holds the lock across the heal, after a call that
// failed and was repeated with the same lease. The second one waits until it is given back.
func contention(kind string) *story {
	first, second := kind+" 0", kind+" 1"
	return &story{
		Play: load.Play{Began: at(-1000), Fault: at(0), Healed: at(6000), Ended: at(12000)},
		app: []load.Record{
			{Worker: first, What: load.Locked, Begin: at(-500), End: at(2000), Key: "/lock", Value: "lease0", Err: "unavailable"},
			{Worker: first, What: load.Locked, Begin: at(2100), End: at(4000), Key: "/lock", Value: "lease0"},
			{Worker: first, What: load.Unlocked, Begin: at(7000), End: at(7020), Key: "/lock", Value: "lease0"},
			{Worker: second, What: load.Locked, Begin: at(-400), End: at(7010), Key: "/lock", Value: "lease1"},
			{Worker: second, What: load.Unlocked, Begin: at(10000), End: at(10020), Key: "/lock", Value: "lease1"},
		},
	}
}

func TestTwoHoldersByLockOrCampaignAreFound(t *testing.T) {
	for _, kind := range []string{"lockrpc", "campaign"} {
		first, second := kind+" 0", kind+" 1"
		overlap := second + ` got "/lock" 6.100s after the fault, while ` + first + " held it until 7.000s after the fault"
		deleteLate := func(s *story) { s.the(second, 0).End = at(6100) }
		for _, c := range []struct {
			name  string
			plant func(s *story)
			want  []string
		}{
			{"one holder at a time", func(*story) {}, nil},
			{"the returning member deletes the holder's key", deleteLate, []string{overlap}},
			{"the second holder loses its lease afterwards", func(s *story) {
				deleteLate(s)
				s.app = append(s.app, load.Record{Worker: second, What: load.Lost, End: at(11000), Key: "/lock", Value: "lease1"})
			}, []string{overlap}},
			{"the holder's lease has expired", func(s *story) {
				deleteLate(s)
				s.app = append(s.app, load.Record{Worker: first, What: load.Lost, End: at(7100), Key: "/lock", Value: "lease0"})
			}, nil},
			{"the holder has given an older call up", func(s *story) {
				deleteLate(s)
				s.app = slices.Insert(s.app, 2, load.Record{Worker: first, What: habit.LockGivenUp, Begin: at(2050), End: at(4100), Key: "/lock", Value: "lease0"})
			}, []string{overlap}},
			{"the holder has given an Unlock up", func(s *story) {
				deleteLate(s)
				s.app = slices.Insert(s.app, 2, load.Record{Worker: first, What: habit.UnlockGivenUp, Begin: at(6050), End: at(7000), Key: "/lock", Value: "lease0"})
			}, nil},
			{"the second call fails", func(s *story) {
				deleteLate(s)
				s.the(second, 0).Err = "mutex: session is expired"
			}, nil},
			{"the second call is for another lock", func(s *story) {
				deleteLate(s)
				s.the(second, 0).Key = "/other"
			}, nil},
		} {
			t.Run(kind+"/"+c.name, func(t *testing.T) {
				s := contention(kind)
				c.plant(s)
				if got := s.safety(); !slices.Equal(got, c.want) {
					t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(c.want, "\n\t"))
				}
			})
		}
	}
}

func TestWaitInLockOrCampaignIsNoInterruption(t *testing.T) {
	for kind, counts := range map[string]bool{"lock": true, "lockrpc": false, "campaign": false} {
		s := contention(kind)
		if sum := Sum(s.app, s.Play, s.Fault); (len(sum.Longest) > 0) != counts || (sum.LongestWait.For > 0) != counts {
			t.Errorf("%s: interrupted for %v and waited %v, want these to count: %v", kind, sum.Longest, sum.LongestWait, counts)
		}
	}
}
