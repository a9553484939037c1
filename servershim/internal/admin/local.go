package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// ErrUnidentified means that something listens at an endpoint and does not name its cluster.
var ErrUnidentified = errors.New("cannot tell the cluster")

// CompareWithLocal returns a [DegradedError] if a member of another cluster listens at local, and
// [ErrUnidentified] if that is possible. The user has not named local, so it gets no password or token.
func (c *Client) CompareWithLocal(ctx context.Context, local endpoint.Endpoint) error {
	if err := c.logIn(ctx); err != nil {
		return err
	}
	if err := c.refreshRoster(ctx); err != nil {
		return err
	}
	report, err := c.identifyWithEitherScheme(ctx, local)
	switch d := membership.Diagnose(err); {
	case err == nil && report.Cluster != c.roster.Cluster:
		return DegradedError{fmt.Errorf("%s, but this host's %s belongs to cluster %v", c.describe(), local, report.Cluster)}
	case err == nil, d.NothingListens:
		return nil
	case d.UnknownCA:
		return DegradedError{fmt.Errorf("%s, but this host's %s has a certificate of another CA", c.describe(), local)}
	default:
		return fmt.Errorf("%w of this host's %s: %s", ErrUnidentified, local, membership.Explain(err))
	}
}

func (c *Client) identifyWithEitherScheme(ctx context.Context, e endpoint.Endpoint) (membership.Report, error) {
	e.Scheme = endpoint.HTTP
	if report, err := call(ctx, Config{Timeout: c.config.Timeout}, e, membership.Identify); err == nil {
		return report, nil
	}
	e.Scheme = endpoint.HTTPS
	return call(ctx, c.config, e, membership.Identify)
}

// describe names the cluster whose member list was read last.
func (c *Client) describe() string {
	var endpoints []string
	for _, e := range c.config.Endpoints {
		endpoints = append(endpoints, e.String())
	}
	return fmt.Sprintf("cluster %v (%s) at %s", c.roster.Cluster, rosterNames(c.roster), strings.Join(endpoints, ","))
}
