package bench

import (
	"context"
	"testing"
	"time"
)

func TestCalibrationFindsRateNearSaturation(t *testing.T) {
	for name, tc := range map[string]struct{ slowFrom, failsFrom, wantAtLeast float64 }{
		"above the closed loop's rate": {slowFrom: 130, failsFrom: 140, wantAtLeast: 130},
		"below the closed loop's rate": {slowFrom: 75, failsFrom: 80, wantAtLeast: 75},
		"fails before it is slow":      {slowFrom: 200, failsFrom: 110, wantAtLeast: 105},
	} {
		got, err := calibrate(func(rate float64) (callStats, error) {
			switch {
			case rate >= tc.failsFrom:
				return callStats{failedShare: 0.01}, nil
			case rate >= tc.slowFrom:
				return callStats{medianLatency: minSaturatedLatency}, nil
			}
			return callStats{rate: 100}, nil
		})
		if err != nil || got < tc.wantAtLeast || got >= tc.failsFrom {
			t.Errorf("%s: got %v, %v, want at least %v and less than %v", name, got, err, tc.wantAtLeast, tc.failsFrom)
		}
	}
}

func TestCalibrationFailsIfEveryRateDoes(t *testing.T) {
	got, err := calibrate(func(float64) (callStats, error) { return callStats{rate: 100, failedShare: 0.5}, nil })
	if err == nil {
		t.Errorf("got a rate of %v, want an error", got)
	}
}

func TestWarmUpCountsForFailuresButNotForRate(t *testing.T) {
	const leader, follower = 1, 2
	got := summarizeCalls([]timedCall{
		{err: context.DeadlineExceeded},
		{servedBy: leader},
		{start: capacityWarmUp, servedBy: leader},
		{start: capacityWarmUp, servedBy: follower},
	}, time.Second, leader)
	if want := (callStats{rate: 2, failedShare: 0.25, leaderShare: 0.5}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
