package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// loginFor returns the login for the calls on conn, which is nil if the server must not get it. The user has vouched only
// for the given endpoints. An advertised URL can lead anywhere, as 127.0.0.1 or a reused address does, so its server
// first has to name our cluster. The error says why it has not.
func (c *Client) loginFor(ctx context.Context, conn *connection) (*membership.Login, error) {
	if c.login == nil || c.isDowngrade(conn.endpoint) {
		return nil, nil
	}
	if containsAddress(c.config.Endpoints, conn.endpoint) {
		return c.login, nil
	}
	conn.pin()
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	server, err := membership.Identify(ctx, conn)
	if err != nil {
		return nil, err
	}
	if server.Cluster == 0 || server.Cluster != c.roster.Cluster {
		return nil, fmt.Errorf("%s leads to cluster %v instead of %v: correct the member's --advertise-client-urls", conn.endpoint, server.Cluster, c.roster.Cluster)
	}
	return c.login, nil
}

// isDowngrade reports whether e is plain text although every given endpoint uses TLS.
func (c *Client) isDowngrade(e endpoint.Endpoint) bool {
	isPlain := func(e endpoint.Endpoint) bool { return !c.config.Dialer.UsesTLS(e) }
	return isPlain(e) && !slices.ContainsFunc(c.config.Endpoints, isPlain)
}
