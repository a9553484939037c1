package slowleader

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

const (
	// SampleInterval is the time between two readings of a member's metrics. All shims use the
	// same one, and all members sync the same entries, so their samples are comparable.
	SampleInterval = 2 * time.Second
	// persistence is the number of consecutive slow samples that justifies a transfer. A burst of
	// up to two intervals cannot touch that many.
	persistence = 4
	// latencySamples is the number of samples whose median a shim reports. It is lower than
	// persistence: when all disks slow down together, the followers say so before the leader acts.
	latencySamples = 3
	// sampleLifetime bounds the age of samples in a cluster with few writes.
	sampleLifetime = 5 * time.Minute
)

// Sample describes one interval in which the member synced its WAL.
type Sample struct {
	At    time.Time     // the end of the interval
	Term  uint64        // the member's term at that time
	Fsync time.Duration // the mean duration of an fsync
	Ping  time.Duration // how long the member took for work that needs only the CPU; set in slow samples
}

// History turns successive readings into samples. The zero value is empty.
type History struct {
	previous *etcdmetrics.Reading
	samples  []Sample // oldest first, at most persistence
}

// Add takes in a reading, and reports whether it yields a sample. An interval without writes yields none.
func (h *History) Add(now time.Time, r etcdmetrics.Reading, term uint64) bool {
	previous := h.previous
	h.previous = &r
	if previous == nil || r.Fsyncs < previous.Fsyncs || r.FsyncTime < previous.FsyncTime {
		h.samples = nil // The shim or the member has just started.
		return false
	}
	h.samples = slices.DeleteFunc(h.samples, func(s Sample) bool { return now.Sub(s.At) > sampleLifetime })
	if r.Fsyncs == previous.Fsyncs {
		return false
	}
	mean := time.Duration(uint64(r.FsyncTime-previous.FsyncTime) / (r.Fsyncs - previous.Fsyncs))
	// Headers carry microseconds, and zero means unknown.
	h.samples = last(append(h.samples, Sample{At: now, Term: term, Fsync: max(mean, time.Microsecond)}), persistence)
	return true
}

// NeedsPing reports whether the sample just added is slow enough for its cause to matter.
func (h *History) NeedsPing() bool { return CouldBeSlow(h.samples[len(h.samples)-1].Fsync) }

// SetPing completes the sample just added.
func (h *History) SetPing(ping time.Duration) { h.samples[len(h.samples)-1].Ping = ping }

// Samples returns the latest samples, oldest first.
func (h *History) Samples() []Sample { return slices.Clone(h.samples) }

// Latency returns the member's disk latency: the median of the last latencySamples samples, each of which is the mean fsync
// time in one [SampleInterval]. It is zero while there are fewer. The median keeps one spike from making a disk look slow.
func (h *History) Latency() time.Duration {
	if len(h.samples) < latencySamples {
		return 0
	}
	return median(last(h.samples, latencySamples), func(s Sample) time.Duration { return s.Fsync })
}

func last(samples []Sample, n int) []Sample { return samples[max(0, len(samples)-n):] }

// median returns the higher of the two middle values if there are two.
func median(samples []Sample, value func(Sample) time.Duration) time.Duration {
	values := make([]time.Duration, len(samples))
	for i, s := range samples {
		values[i] = value(s)
	}
	slices.Sort(values)
	return values[len(values)/2]
}
