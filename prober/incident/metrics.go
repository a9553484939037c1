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
	noQuorum = prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "quorumwise_client_no_quorum_seconds_total", Help: "Time in which no member has passed a quorum check.",
	}, func() float64 { return outages.total(time.Now()).Seconds() })

	counters = map[Action]*prometheus.CounterVec{Moved: moved, Ended: ended}
	outages  outageClock
)

// Metrics returns the collectors of the counters, which cover the whole process. The caller registers them.
func Metrics() []prometheus.Collector { return []prometheus.Collector{moved, ended, noQuorum} }

// Declare exports a zero for the counters of such events, because Prometheus sees no increase in a series that begins at 1.
func Declare(action Action, kind Kind, reasons ...Reason) {
	for _, reason := range reasons {
		if counter := counters[action]; counter != nil {
			counter.WithLabelValues(string(kind), string(reason))
		}
	}
}

func count(e Event) {
	if counter := counters[e.Action]; counter != nil {
		counter.WithLabelValues(string(e.Kind), string(e.Reason)).Inc()
	}
}

// outageClock runs while any log of the process sees an outage. So one that several probers see counts once.
type outageClock struct {
	mu      sync.Mutex
	running int // How many logs see one.
	since   time.Time
	past    time.Duration
}

func (c *outageClock) begin(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running++; c.running == 1 {
		c.since = at
	}
}

func (c *outageClock) end(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running--; c.running == 0 {
		c.past += max(now.Sub(c.since), 0)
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
