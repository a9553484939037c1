package bench

import "fmt"

// These are the terms of the formula in docs/gateway.md.
const (
	baseAllowance = 64 * mebibyte
	// A gRPC list passes through as it is. Other messages are decoded, copied or translated.
	grpcListFactor   = 1.25
	otherBytesFactor = 4
	// Connections and streams take memory before they carry any data. The table of idle clients shows what one of each
	// takes together.
	connectionAllowance = 64 * kibibyte
	streamAllowance     = 64 * kibibyte
)

// memoryRun is what a load has cost a new proxy.
type memoryRun struct {
	burstResult
	peak    byteSize
	stopped error // It is the watchdog's, and the clients' results are then unknown.
}

func (r memoryRow) isGRPCList() bool {
	isList := r.Load.Call == listCall || r.Load.Call == streamedListCall
	return isList && r.Transport != separateJSON
}

func (r memoryRow) maxPeak() byteSize {
	fixed := baseAllowance + byteSize(r.connections())*connectionAllowance + byteSize(r.calls())*streamAllowance
	if r.isGRPCList() {
		return fixed + byteSize(grpcListFactor*float64(r.inFlight()))
	}
	return fixed + otherBytesFactor*r.inFlight()
}

// exceededLimits describes each limit that a run of the gateway has exceeded. The run of grpc-proxy may be nil.
func (r memoryRow) exceededLimits(run memoryRun, ofProxy *memoryRun) (exceeded []string) {
	if run.stopped != nil {
		return []string{run.stopped.Error()}
	}
	if run.peak > r.maxPeak() {
		exceeded = append(exceeded, fmt.Sprintf("the peak is %v, and may be %v", run.peak, r.maxPeak()))
	}
	if run.Failed > 0 {
		exceeded = append(exceeded, fmt.Sprintf("%d calls failed, the first with: %s", run.Failed, run.FirstFailure))
	}
	// Only lists and writes have to take less memory than in grpc-proxy.
	if ofProxy == nil || r.Load.Call == catchUpCall {
		return exceeded
	}
	if run.peak >= ofProxy.peak {
		exceeded = append(exceeded, fmt.Sprintf("the peak is %v, and must be below the %v of grpc-proxy", run.peak, ofProxy.peak))
	}
	return exceeded
}
