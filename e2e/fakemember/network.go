package fakemember

import (
	"context"
	"net"
)

// Dial connects to the member that an address leads to.
func (c *Cluster) Dial(ctx context.Context, address string) (net.Conn, error) {
	c.mu.Lock()
	c.dials[address]++
	m, known := c.route(address)
	switch {
	case !known || ctx.Err() != nil: // A late call must not start a member after Close.
		c.mu.Unlock()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: net.UnknownNetworkError("connection refused by " + address)}
	case m == nil || m.Unreachable:
		c.mu.Unlock()
		<-ctx.Done()
		return nil, ctx.Err()
	case m.Frozen:
		c.mu.Unlock()
		conn, _ := net.Pipe()
		return conn, nil
	}
	m.start()
	wrap := m.Wrap
	c.mu.Unlock()
	conn, err := m.listener.DialContext(ctx)
	if err == nil && wrap != nil {
		conn = wrap(conn)
	}
	return conn, err
}

// route returns no member for a known address that drops packets.
func (c *Cluster) route(address string) (m *Member, known bool) {
	members, known := c.Routes[address]
	switch {
	case c.Routes == nil:
		for _, other := range c.Members {
			if other.Address == address && !other.Down {
				m = other
			}
		}
		return m, m != nil
	case len(members) == 0:
		return nil, known
	case c.Balance != nil:
		m = c.Balance(address, members)
	default:
		m = c.anyOf(members)
	}
	return m, !m.Down
}

func (c *Cluster) anyOf(members []*Member) *Member { return members[c.random.IntN(len(members))] }

// Dials returns the number of attempts to connect to an address, or to all addresses if address is empty.
func (c *Cluster) Dials(address string) (sum int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for dialed, count := range c.dials {
		if address == "" || address == dialed {
			sum += count
		}
	}
	return sum
}

// Stop stops the member permanently and closes its connections.
func (m *Member) Stop() {
	m.cluster.mu.Lock()
	m.start()
	m.cluster.mu.Unlock()
	m.grpc.Stop()
}
