package route

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
)

// Departures counts for all clients of the process.
var Departures = prometheus.NewCounterVec(prometheus.CounterOpts{
	Name: "quorumwise_client_disconnects_total",
	Help: "Times that a client left a member, by the state that it was in.",
}, []string{"endpoint", "state"})

// startCounting exports a zero before the first failover, because Prometheus sees no increase in a series that begins at 1.
func startCounting(address string) {
	Departures.WithLabelValues(EndpointLabel(address), string(prober.Unhealthy))
}

// EndpointLabel is the same for a name with and without its final dot. A socket path need not be UTF-8, but a label must.
func EndpointLabel(address string) string {
	return strings.ToValidUTF8(endpoint.WithoutFinalDot(address), "?")
}
