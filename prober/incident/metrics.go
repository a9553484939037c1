package incident

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	moved = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "quorumwise_client_streams_moved_total", Help: "Streams and waiting locks that have continued on another connection.",
	}, []string{"kind", "reason"})
	ended = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "quorumwise_client_ended_total", Help: "Calls and streams that quorumwise has ended with an error.",
	}, []string{"kind", "reason"})
	failed = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "quorumwise_client_failed_total", Help: "Calls, streams and leases that were lost to the state of the cluster or the network.",
	}, []string{"kind", "reason"})
	noQuorum = prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "quorumwise_client_no_quorum_seconds_total", Help: "Time in which no check or call that needs a quorum has succeeded.",
	}, func() float64 { return outages.total(time.Now()).Seconds() })

	counters = map[Action]*prometheus.CounterVec{Moved: moved, Ended: ended, Failed: failed}
	outages  outageClock
)

// Metrics returns the collectors of the counters, which cover the whole process. The caller registers them.
func Metrics() []prometheus.Collector { return []prometheus.Collector{moved, ended, failed, noQuorum} }

// Declare exports a zero for the counters of such events, because Prometheus sees no increase in a series that begins at 1.
func Declare(action Action, kind Kind, reasons ...Reason) {
	for _, reason := range reasons {
		if counter := counters[action]; counter != nil {
			counter.WithLabelValues(string(kind), string(reason))
		}
	}
}

// Count adds an event to [Metrics], and to no incident. A failure counts only if it is serious.
func Count(e Event) {
	if e.Action == Failed && e.Weight != Serious || e.Corrects != "" {
		return
	}
	if counter := counters[e.Action]; counter != nil {
		counter.WithLabelValues(string(e.Kind), string(e.Reason)).Inc()
	}
}

// outageClock runs while any log of the process sees an outage. So one that several probers see counts once.
type outageClock struct {
	mu      sync.Mutex
	running int       // How many logs see one.
	since   time.Time // While none does, it is the end of the latest, before which no time is counted again.
	past    time.Duration
}

func (c *outageClock) begin(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running++
	if c.running == 1 {
		c.since = later(c.since, at)
	}
}

func (c *outageClock) end(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	if c.running == 0 {
		c.past += max(now.Sub(c.since), 0)
		c.since = later(c.since, now)
	}
}

func (c *outageClock) total(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running == 0 {
		return c.past
	}
	return c.past + max(now.Sub(c.since), 0)
}
