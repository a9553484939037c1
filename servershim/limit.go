package servershim

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/connlimit"
)

// limitConnections returns a limiter that reports refusals in the log and in metrics.
func limitConnections(limits connlimit.Limits, log *slog.Logger, registerer prometheus.Registerer) *connlimit.Limiter {
	factory := promauto.With(registerer)
	refused := factory.NewCounter(prometheus.CounterOpts{
		Name: "quorumshim_refused_connections_total", Help: "Connections turned away at the connection limit.",
	})
	logLine := rate.Sometimes{Interval: time.Minute}
	limited := connlimit.NewLimiter(limits, func() {
		refused.Inc()
		logLine.Do(func() {
			log.Warn("connection limit reached: further clients get no heartbeats and check the member themselves",
				"limit", limits.Connections, "remedy", "raise --max-connections or the file descriptor limit, or put clients behind gateways",
				"event", "connection_limit")
		})
	})
	factory.NewGaugeFunc(prometheus.GaugeOpts{Name: "quorumshim_connections", Help: "Open client connections."},
		func() float64 { return float64(limited.Open()) })
	factory.NewGauge(prometheus.GaugeOpts{Name: "quorumshim_connection_limit", Help: "Connections that may watch the shim."}).
		Set(float64(limits.Connections))
	return limited
}

// limitedHealth refuses Watch on connections beyond the limit, except for a drain.
type limitedHealth struct {
	*healthsvc.Server
	connections *connlimit.Limiter
}

// Watch refuses a stream on a connection beyond the limit (--max-connections), unless it is for a drain. Such a connection
// still gets answers to Check until package connlimit closes it, see guestLifetime there. A drain keeps it open.
func (h limitedHealth) Watch(req *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	if req.GetService() == healthsvc.Drain {
		release := h.connections.Hold(stream.Context())
		defer release()
	} else if !h.connections.Admit(stream.Context()) {
		return status.Error(codes.ResourceExhausted, "the shim is at its connection limit (--max-connections): use Check, or retry later")
	}
	return h.Server.Watch(req, stream)
}
