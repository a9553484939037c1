package gateway

import "fmt"

const (
	// descriptorsPerConnection counts the socket to the client and the one to its member.
	descriptorsPerConnection = 2
	// At least minReserve descriptors are left for listeners, checks, lookups, certificates and /health.
	minReserve = 48
	// maxDescriptors stands in where the system sets no practical limit.
	maxDescriptors = 1 << 20
)

// reserveOf returns how many of a process's descriptors are not for clients.
func reserveOf(descriptors int) int { return max(minReserve, descriptors/8) }

// metricsConnectionLimit gives the metrics port a third of the reserve, so that it takes nothing from clients or checks.
func metricsConnectionLimit(descriptors int) int { return reserveOf(descriptors) / 3 }

// connectionLimit returns the limit for --max-connections in a process that may open so many descriptors.
// It reserves an eighth of them, and at least minReserve, so that checks and /health still work at the limit.
func connectionLimit(wanted, descriptors int) (int, error) {
	fitting := (descriptors - reserveOf(descriptors)) / descriptorsPerConnection
	switch {
	case wanted < 0:
		return 0, fmt.Errorf("--max-connections %d: want a positive number, or 0 for as many as the descriptor limit allows", wanted)
	case fitting < 1:
		return 0, fmt.Errorf("the limit of %d open files leaves no room for connections: raise it (ulimit -n, LimitNOFILE)", descriptors)
	case wanted > fitting:
		return 0, fmt.Errorf("--max-connections %d: the limit of %d open files allows %d: lower the flag or raise the limit (ulimit -n, LimitNOFILE)", wanted, descriptors, fitting)
	case wanted == 0:
		return fitting, nil
	}
	return wanted, nil
}

func (g *gateway) noteRefusal() {
	refused.Inc()
	g.overLimit.Do(func() {
		g.log.Warn("connection limit reached, refusing new clients", "max_connections", g.MaxConnections,
			"remedy", "raise --max-connections and the limit of open files, or run more gateways", "event", "connection_limit")
	})
}
