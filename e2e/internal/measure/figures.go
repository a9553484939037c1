// Package measure is for the seeded search, and turns one play into figures: what each kind of worker has lost, and how
// long it has waited. It knows no exception and no threshold. Package compare decides what the figures mean.
package measure

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/internal/loss"
)

// Measure is a way in which a play can be worse than another. Less is always better.
type Measure string

// The losses, which are counts.
const (
	Reads        = Measure(loss.Reads)
	Writes       = Measure(loss.Writes)
	Locks        = Measure(loss.Locks)
	Watches      = Measure(loss.Watches)
	QuietWatches = Measure(loss.QuietWatches)
	Leases       = Measure(loss.Leases)
)

// The times, which are in seconds.
const (
	// Wait is the longest call, or the longest silence of a watch, without the time in which the cluster had no leader.
	Wait Measure = "longest wait"
	// Latency is the 90th percentile of the calls just before the first fault.
	Latency Measure = "latency"
)

// Further counts.
const (
	LateWrites    Measure = "late writes"
	HeldLocks     Measure = "locks left held"
	ExtraProgress Measure = "unrequested progress"
)

// These counts come from package verdict, which knows the truth about the faults. They are not taken for the official client.
const (
	FalseWarnings Measure = "false warnings"
	FalseLogLines Measure = "false log lines"
	FalseHealth   Measure = "false health"
	MissedWrites  Measure = "missed own writes"
	SecondHolders Measure = "second mutex holders"
)

var (
	// Losses are the measures of which an application sees each as an error.
	Losses = []Measure{Reads, Writes, Locks, Watches, QuietWatches, Leases}
	// OfBothClients are the measures that the official client has too.
	OfBothClients = slices.Concat(Losses, []Measure{Wait, Latency, LateWrites, HeldLocks, ExtraProgress})
	// All are the measures in the order of a report.
	All = slices.Concat(OfBothClients, []Measure{FalseWarnings, FalseLogLines, FalseHealth, MissedWrites, SecondHolders})
)

// IsTime reports whether the measure is in seconds.
func (m Measure) IsTime() bool { return m == Wait || m == Latency }

// Format writes a value of the measure, or the mean of several.
func (m Measure) Format(value float64) string {
	switch {
	case m == Latency:
		return fmt.Sprintf("%.0f ms", 1000*value)
	case m == Wait:
		return fmt.Sprintf("%.2f s", value)
	case value < 100:
		return fmt.Sprintf("%.3g", value)
	}
	return fmt.Sprintf("%.0f", value)
}

// Key names a figure. Each kind of worker has its own, because one that is bound to fail would hide the losses of the others.
type Key struct {
	Measure Measure
	Worker  habit.Kind // It is empty if the figure concerns the whole client.
}

func (k Key) String() string {
	if k.Worker == "" {
		return string(k.Measure)
	}
	return fmt.Sprintf("%s (%s)", k.Measure, k.Worker)
}

// Figure is one value of a play.
type Figure struct {
	Key
	Value   float64
	Example string // It describes the first of the things that were counted, or the longest wait.
}

// Figures are those of one client in one play. A figure that is missing is zero.
type Figures []Figure

func (f Figures) index(key Key) int {
	return slices.IndexFunc(f, func(figure Figure) bool { return figure.Key == key })
}

// At returns the figure with the key.
func (f Figures) At(key Key) Figure {
	if i := f.index(key); i >= 0 {
		return f[i]
	}
	return Figure{Key: key}
}

// Total combines the workers' figures of some measures. It adds up counts, and takes the longest time.
func (f Figures) Total(measures ...Measure) (total float64) {
	for _, figure := range f {
		switch {
		case !slices.Contains(measures, figure.Measure):
		case figure.Measure.IsTime():
			total = max(total, figure.Value)
		default:
			total += figure.Value
		}
	}
	return total
}

// Count adds one to a figure.
func (f *Figures) Count(key Key, example string) {
	figure := f.entry(key)
	figure.Value++
	figure.Example = cmp.Or(figure.Example, example)
}

// entry returns the figure with the key, and adds it if it is missing.
func (f *Figures) entry(key Key) *Figure {
	if i := f.index(key); i >= 0 {
		return &(*f)[i]
	}
	*f = append(*f, Figure{Key: key})
	return &(*f)[len(*f)-1]
}
