//go:build acceptance

package acceptance

import (
	"fmt"
	"os/exec"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// simulatedSites lets several clusters share one simulated network, although their members have the same names.
type simulatedSites struct {
	network *simulation.Network
	count   int
	// clientDialer is that of all clients, so that they share their checks as they do on real sockets.
	clientDialer virtual.Dial
}

// add returns the network for another cluster.
func (s *simulatedSites) add() cluster.Network {
	site := simulatedSite{Network: s.network, clientDialer: s.clientDialer}
	if s.count++; s.count > 1 {
		site.prefix = fmt.Sprintf("site%d-", s.count)
	}
	return site
}

// simulatedSite puts a prefix before the names of its hosts. All sites have the same [cluster.ClientHost].
type simulatedSite struct {
	*simulation.Network
	prefix       string
	clientDialer virtual.Dial
}

func (s simulatedSite) host(name string) string {
	if name == cluster.ClientHost || name == virtual.Outside {
		return name
	}
	return s.prefix + name
}

func (s simulatedSite) Dialer(host string) virtual.Dial {
	if host == cluster.ClientHost {
		return s.clientDialer
	}
	return s.Network.Dialer(s.host(host))
}

func (s simulatedSite) Listen(host string, port cluster.Port) (string, error) {
	return s.Network.Listen(s.host(host), port)
}

func (s simulatedSite) Dial(from, to string, port cluster.Port) (string, error) {
	return s.Network.Dial(s.host(from), s.host(to), port)
}

func (s simulatedSite) Command(host, program string, args ...string) (*exec.Cmd, error) {
	return s.Network.Command(s.host(host), program, args...)
}

func (s simulatedSite) Set(from, to string, f cluster.Fault) error {
	return s.Network.Set(s.host(from), s.host(to), f)
}

func (s simulatedSite) SlowDisk(host string, latency time.Duration) {
	s.Network.SlowDisk(s.host(host), latency)
}

func (s simulatedSite) HangDisk(host string, hangs bool) { s.Network.HangDisk(s.host(host), hangs) }
