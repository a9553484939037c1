package bench

import (
	"fmt"
	"time"
)

const (
	// A median latency between these bounds means that the cluster is near saturation.
	minSaturatedLatency = 100 * time.Millisecond
	maxSaturatedLatency = 500 * time.Millisecond

	calibrationTurns = 6
	// calibrationStep is the factor by which the rate changes until there are two rates to bisect.
	calibrationStep = 1.2
)

// calibrate searches for a start rate at which the cluster is near saturation and no call fails. If it finds none, it
// returns the highest rate that was too low. It begins at the throughput of a closed loop, which is try(0).
func calibrate(try func(startRate float64) (callStats, error)) (float64, error) {
	closedLoop, err := try(0)
	if err != nil {
		return 0, err
	}
	rate := closedLoop.rate
	var tooLow, tooHigh float64
	for range calibrationTurns {
		got, err := try(rate)
		switch {
		case err != nil:
			return 0, err
		case got.failedShare > 0 || got.medianLatency > maxSaturatedLatency:
			tooHigh = rate
		case got.medianLatency < minSaturatedLatency:
			tooLow = rate
		default:
			return rate, nil
		}
		rate = nextRate(tooLow, tooHigh)
	}
	if tooLow == 0 {
		return 0, fmt.Errorf("the official client overloads the cluster even at %.0f calls a second; use an idle machine or a higher --quota", tooHigh)
	}
	return tooLow, nil
}

// nextRate returns the rate to try next. A bound of zero is not known yet.
func nextRate(tooLow, tooHigh float64) float64 {
	switch {
	case tooHigh == 0:
		return tooLow * calibrationStep
	case tooLow == 0:
		return tooHigh / calibrationStep
	}
	return (tooLow + tooHigh) / 2
}
