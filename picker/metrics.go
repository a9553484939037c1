package picker

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	disconnected = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "quorumwise_client_disconnects_total",
		Help: "Times that connections to a member were closed, by the state that it was in.",
	}, []string{"endpoint", "state"})
	repeated = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "quorumwise_client_repeated_reads_total",
		Help: "Reads that were repeated because their member became suspect.",
	})
)

// Metrics are those of all policies in the process.
func Metrics() []prometheus.Collector {
	return []prometheus.Collector{disconnected, repeated, protection}
}

// endpointLabel cleans an address, because a socket path need not be UTF-8 but a label must.
func endpointLabel(address string) string { return strings.ToValidUTF8(address, "?") }
