package cluster

import (
	"errors"
	"fmt"
	"time"
)

// SetPeerFault applies a fault in both directions between a member and all other members.
// The zero Fault heals.
func (c *Cluster) SetPeerFault(m *Member, f Fault) error {
	var errs []error
	for _, peer := range c.members {
		if peer != m {
			errs = append(errs, c.setBothWays(m.Name, peer.Name, f))
		}
	}
	return errors.Join(errs...)
}

// SetClientFault applies a fault in both directions between a member and [ClientHost].
// The zero Fault heals.
func (c *Cluster) SetClientFault(m *Member, f Fault) error {
	return c.setBothWays(m.Name, ClientHost, f)
}

func (c *Cluster) setBothWays(a, b string, f Fault) error {
	return errors.Join(c.cfg.Network.Set(a, b, f), c.cfg.Network.Set(b, a, f))
}

// SlowDisk makes each fdatasync of the member take the given time, also after a restart. A latency of zero removes the
// fault. It needs [Config.SlowDisks].
func (m *Member) SlowDisk(latency time.Duration) error {
	if !m.cluster.cfg.SlowDisks {
		return fmt.Errorf("cannot slow the disk of %s: set Config.SlowDisks", m.Name)
	}
	if v := simulated(m.network); v != nil {
		v.SlowDisk(m.Name, latency)
	}
	m.syncLatency.Store(int64(latency))
	return nil
}
