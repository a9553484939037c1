package relay

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

var (
	openConnections = promauto.NewGaugeVec(prometheus.GaugeOpts{
		Name: "quorumwise_gateway_connections", Help: "Connections that are relayed to a member.",
	}, []string{"endpoint"})
	disconnects = promauto.NewCounterVec(prometheus.CounterOpts{
		Name: "quorumwise_gateway_disconnects_total", Help: "Connections that the gateway closed, by the state that the member was in.",
	}, []string{"endpoint", "state"})

	// series has one user for each member in the view of a relay, and one for each open connection.
	series = incident.NewEndpointSeries(openConnections.MetricVec, disconnects.MetricVec)
)

// exportMembers starts the series of the current members, and releases those of the earlier ones.
func exportMembers(earlier, current []prober.Member) {
	for _, m := range current {
		series.Hold(EndpointLabel(m.Endpoint))
		disconnects.WithLabelValues(EndpointLabel(m.Endpoint), string(prober.Unhealthy)) // Prometheus sees no increase in a series that begins at 1.
	}
	for _, m := range earlier {
		series.Release(EndpointLabel(m.Endpoint))
	}
}

// countDisconnect counts a connection that is still registered. An address that is gone is left out of the labels, because
// its series end with that connection, before any scrape.
func countDisconnect(label string, state prober.State) {
	if state == stateGone {
		label = ""
	}
	disconnects.WithLabelValues(label, string(state)).Inc()
}

// EndpointLabel is the same for a name with and without its final dot.
func EndpointLabel(address string) string { return endpoint.WithoutFinalDot(address) }
