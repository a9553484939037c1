package route

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// Departures counts for all clients of the process.
var Departures = prometheus.NewCounterVec(prometheus.CounterOpts{
	Name: "quorumwise_client_disconnects_total",
	Help: "Times that a client left a member, by the state that it was in.",
}, []string{"endpoint", "state"})

// departureSeries has one user for each connection of each client.
var departureSeries = incident.NewEndpointSeries(Departures.MetricVec)

// startCounting exports a zero before the first failover, because Prometheus sees no increase in a series that begins at 1.
func startCounting(address string) {
	departureSeries.Hold(EndpointLabel(address))
	Departures.WithLabelValues(EndpointLabel(address), string(prober.Unhealthy))
}

// stopCounting deletes the series of an address, unless the process has another connection to it.
func stopCounting(address string) { departureSeries.Release(EndpointLabel(address)) }

// EndpointLabel is the same for a name with and without its final dot. A socket path need not be UTF-8, but a label must.
func EndpointLabel(address string) string {
	return strings.ToValidUTF8(endpoint.WithoutFinalDot(address), "?")
}
