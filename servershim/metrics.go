package servershim

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/buildinfo"
)

type metrics struct {
	quorum, serving, learner, corrupt prometheus.Gauge
	window, diskLatency               prometheus.Gauge
	unprotected                       *prometheus.GaugeVec
	checks                            prometheus.Histogram
	failures, lateWakes               prometheus.Counter
	transfers, failedTransfers        prometheus.Counter
}

func newMetrics(registerer prometheus.Registerer, health *healthsvc.Server) *metrics {
	if registerer != nil {
		registerer.MustRegister(buildinfo.Gauge("quorumshim_build_info"))
	}
	factory := promauto.With(registerer)
	gauge := func(name, help string) prometheus.Gauge {
		return factory.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	counter := func(name, help string) prometheus.Counter {
		return factory.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	listeners := func() float64 { return float64(health.Listeners()) }
	factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "quorumshim_listeners", Help: "Open Watch streams."}, listeners)
	m := &metrics{
		quorum:          gauge("quorumshim_quorum", "1 while a quorum check begun within the window has passed."),
		serving:         gauge("quorumshim_serving", "1 while etcd.serving is SERVING."),
		learner:         gauge("quorumshim_learner", "1 while the member is a learner."),
		corrupt:         gauge("quorumshim_corrupt", "1 while a CORRUPT alarm names the member."),
		window:          gauge("quorumshim_window_seconds", "How long a quorum check stays valid."),
		diskLatency:     gauge("quorumshim_disk_latency_seconds", "Recent duration of the member's WAL fsyncs; 0 if unknown."),
		failures:        counter("quorumshim_checks_failed_total", "Quorum checks that failed or were not answered in time."),
		lateWakes:       counter("quorumshim_late_wakes_total", "Times that the shim itself stalled for over 100 ms."),
		transfers:       counter("quorumshim_leader_transfers_total", "Times that this shim replaced a slow leader."),
		failedTransfers: counter("quorumshim_leader_transfers_failed_total", "Failed attempts to replace a slow leader."),
		checks: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "quorumshim_check_seconds", Help: "Round trips of quorum checks that passed.", Buckets: prometheus.ExponentialBuckets(0.0005, 2, 12),
		}),
		unprotected: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "quorumshim_unprotected", Help: "1 while the shim has a warning with this cause. Its log names the remedy.",
		}, []string{"cause"}),
	}
	m.unprotected.WithLabelValues(string(healthsvc.CauseNoLogin)) // A vector without a series is not exported.
	return m
}

func (m *metrics) publish(state healthsvc.State) {
	m.quorum.Set(oneIf(state.Quorum))
	m.serving.Set(oneIf(state.Serving))
	m.learner.Set(oneIf(state.Learner))
	m.corrupt.Set(oneIf(state.Corrupt))
	m.diskLatency.Set(state.DiskLatency.Seconds())
}

func (m *metrics) checkPassed(roundTrip, window time.Duration) {
	m.checks.Observe(roundTrip.Seconds())
	m.window.Set(window.Seconds())
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
