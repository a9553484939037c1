package bench

import (
	"fmt"
	"time"
)

const (
	// In an overload, the limit grows by what connections and streams take before they carry any data. The table of
	// idle clients shows what one of each takes together.
	connectionAllowance = 64 * kibibyte
	streamAllowance     = 64 * kibibyte

	// maxHoldUp is how much longer another client's call may take during a stall than before it. An overload may
	// slow clients down, and takes the members seconds whether or not it is read. Its delays are only printed.
	maxHoldUp = time.Second
)

// memoryRun is what a load has cost a new proxy.
type memoryRun struct {
	burstResult
	peak    byteSize
	stopped error // It is the watchdog's, and the clients' results are then unknown.
}

func (r memoryRow) maxPeak() byteSize {
	if r.Scale == ordinary {
		return r.Load.MaxPeak
	}
	return sidecarLimit + byteSize(r.connections())*connectionAllowance + byteSize(r.calls())*streamAllowance
}

// exceededLimits describes each limit that a run of the sidecar has exceeded.
func (r memoryRow) exceededLimits(run memoryRun) (exceeded []string) {
	if run.stopped != nil {
		return []string{run.stopped.Error()}
	}
	if run.peak >= r.maxPeak() {
		exceeded = append(exceeded, fmt.Sprintf("the peak is %v, and must be below %v", run.peak, r.maxPeak()))
	}
	// No refusal reaches a client that has stopped reading, so the gateway may close its connections.
	if r.Load.Stalled == 0 {
		exceeded = append(exceeded, r.forbiddenOutcomes("calls", run.Outcomes)...)
	}
	exceeded = append(exceeded, r.harmToBystander("Gets", run.BeforeStall.Gets, run.DuringStall.Gets)...)
	return append(exceeded, r.harmToBystander("lists", run.BeforeStall.Lists, run.DuringStall.Lists)...)
}

// forbiddenOutcomes accepts refusals only in an overload, and other failures never.
func (r memoryRow) forbiddenOutcomes(calls string, o outcomes) (forbidden []string) {
	if o.Failed > 0 {
		forbidden = append(forbidden, fmt.Sprintf("%d %s failed, the first with: %s", o.Failed, calls, o.FirstFailure))
	}
	if o.Refused > 0 && r.Scale == ordinary {
		forbidden = append(forbidden, fmt.Sprintf("%d %s were refused, the first with: %s", o.Refused, calls, o.FirstRefusal))
	}
	return forbidden
}

func (r memoryRow) harmToBystander(calls string, before, during callSeries) []string {
	calls += " of the other client"
	harm := r.forbiddenOutcomes(calls, during.Outcomes)
	if heldUp := during.Longest - before.Longest; heldUp > maxHoldUp && r.Scale == ordinary {
		harm = append(harm, fmt.Sprintf("%s were held up by %.2f s, and may be by %v", calls, heldUp.Seconds(), maxHoldUp))
	}
	return harm
}
