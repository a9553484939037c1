package verdict

import (
	"slices"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/measure"
	"github.com/quorumwise/quorumwise/e2e/judge"
	"github.com/quorumwise/quorumwise/e2e/load"
)

func mutexCall(worker, lease string, what load.What, end float64) load.Record {
	return load.Record{Worker: worker, Key: "/lock", Value: lease, What: what, Begin: at(end - 0.1), End: at(end)}
}

func TestOnlyTheHoldersFailedUnlockExplainsASecondHolder(t *testing.T) {
	for name, c := range map[string]struct {
		worker, lease string // They are those of the Unlock that fails.
		maybe, broken bool
	}{
		"the holder's":             {"lock 0", "a", true, false},
		"one that was not applied": {"lock 0", "a", false, true},
		"one of a closed session":  {"lock 0", "closed", true, true},
		"the second holder's":      {"lock 1", "b", true, true},
	} {
		failed := mutexCall(c.worker, c.lease, load.Unlocked, 1)
		failed.Err, failed.Maybe = "timed out", c.maybe
		turns := records{
			failed, mutexCall("lock 0", "a", load.Locked, 2), mutexCall("lock 1", "b", load.Locked, 3),
			mutexCall("lock 0", "a", load.Unlocked, 4), mutexCall("lock 1", "b", load.Unlocked, 5),
		}

		got := JudgeSeed(with(played(0, 0), turns, nil), seed(draw.New, draw.NetworkGone))

		isMeasured := slices.ContainsFunc(got.Remarks, func(r Remark) bool { return r.Measure == measure.SecondHolders })
		if got.Broke(judge.SafetyRule) != c.broken || isMeasured == c.broken {
			t.Errorf("%s: got the findings %v and the remarks %v, want a broken guarantee: %t", name, got.Findings, got.Remarks, c.broken)
		}
	}
}

func TestManyExplainedHoldersHideNoUnexplainedOne(t *testing.T) {
	overlap := func(worker, lease string, from float64) records {
		return records{
			mutexCall(worker, lease, load.Locked, from), mutexCall("lock 1", "b", load.Locked, from+1),
			mutexCall(worker, lease, load.Unlocked, from+2), mutexCall("lock 1", "b", load.Unlocked, from+3),
		}
	}
	failed := mutexCall("lock 0", "a", load.Unlocked, 1)
	failed.Err, failed.Maybe = "timed out", true
	explained := records{failed}
	for turn := range 12 { // The judge lists ten.
		explained = append(explained, overlap("lock 0", "a", float64(2+4*turn))...)
	}
	breaksSafety := func(turns records) bool {
		return JudgeSeed(with(played(0, 0), turns, nil), seed(draw.New, draw.NetworkGone)).Broke(judge.SafetyRule)
	}

	if breaksSafety(explained) {
		t.Error("the overlaps after a failed Unlock break a guarantee")
	}
	if !breaksSafety(append(explained, overlap("lock 2", "c", 60)...)) {
		t.Error("an overlap without a failed Unlock breaks no guarantee")
	}
}
