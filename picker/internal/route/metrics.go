package route

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// These count for all clients of the process.
var (
	Departures = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "quorumwise_client_disconnects_total",
		Help: "Times that a client left a member, by the state that it was in.",
	}, []string{"endpoint", "state"})
	RepeatedReads = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "quorumwise_client_repeated_reads_total",
		Help: "Reads that were repeated because their member became suspect.",
	})
)

// EndpointLabel cleans an address, because a socket path need not be UTF-8 but a label must.
func EndpointLabel(address string) string { return strings.ToValidUTF8(address, "?") }
