package relay

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

var (
	openConnections = promauto.NewGaugeVec(prometheus.GaugeOpts{
		Name: "quorumwise_gateway_connections", Help: "Connections that are relayed to a member.",
	}, []string{"endpoint"})
	disconnects = promauto.NewCounterVec(prometheus.CounterOpts{
		Name: "quorumwise_gateway_disconnects_total", Help: "Connections that the gateway closed, by the state that the member was in.",
	}, []string{"endpoint", "state"})
)

// EndpointLabel is the same for a name with and without its final dot.
func EndpointLabel(address string) string { return endpoint.WithoutFinalDot(address) }
