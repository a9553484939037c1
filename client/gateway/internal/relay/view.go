package relay

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// View is what the relay knows about the cluster at one moment. It is immutable, and its maps are keyed by endpoint.
type View struct {
	Members []prober.Member
	Shared  []string // Given endpoints that lead to any member. They are the last resort.

	First       string // The endpoint that [First] prefers.
	Shares      map[string]seeds.Share
	ServerNames map[string]string // What the gateway itself expects in a certificate, if it is not the endpoint.

	// Incidents gets the connections that the relay closes. It may be nil.
	Incidents *incident.Log

	stallTolerance time.Duration
}

// isUnjudged reports whether an endpoint is that of a member whose state is not known.
func (v View) isUnjudged(endpoint string) bool {
	i := indexOf(v.Members, endpoint)
	return i >= 0 && v.Members[i].State == prober.Unknown
}

// accepts reports whether a new connection may go to an endpoint.
func (v View) accepts(endpoint string) bool {
	return slices.Contains(v.Shared, endpoint) || indexOf(usable(v.Members), endpoint) >= 0
}

func indexOf(members []prober.Member, endpoint string) int {
	return slices.IndexFunc(members, func(m prober.Member) bool { return m.Endpoint == endpoint })
}
