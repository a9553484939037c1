package route

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Departures counts for all clients of the process.
var Departures = prometheus.NewCounterVec(prometheus.CounterOpts{
	Name: "quorumwise_client_disconnects_total",
	Help: "Times that a client left a member, by the state that it was in.",
}, []string{"endpoint", "state"})

// EndpointLabel cleans an address, because a socket path need not be UTF-8 but a label must.
func EndpointLabel(address string) string { return strings.ToValidUTF8(address, "?") }
