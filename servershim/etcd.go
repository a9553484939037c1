package servershim

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
	"github.com/quorumwise/quorumwise/servershim/internal/slowleader"
)

// remote asks a member over its client port.
type remote struct {
	*etcdmetrics.Scraper
	conn     *grpc.ClientConn
	secure   bool              // conn uses TLS
	login    *membership.Login // nil without a user
	peerTLS  connect.Source    // towards other shims
	shimPort string            // of this shim, and presumably of the others

	checks  quietChecks
	refused atomic.Bool // the latest quorum check passed by being refused, so authentication is enabled
}

var (
	_ slowleader.Member = (*remote)(nil)
	_ identifier        = (*remote)(nil)
)

func dialRemote(cfg Config, client, server connect.Source) (*remote, error) {
	member, err := endpoint.Parse(cfg.EtcdEndpoint)
	if err != nil {
		return nil, fmt.Errorf("--etcd-endpoint: %w", err)
	}
	r := &remote{secure: member.UsesTLS(client.HasFiles()), peerTLS: client}
	if !r.secure {
		// A member can serve plain text on loopback and TLS to other hosts.
		r.peerTLS = server
	}
	if cfg.User != "" {
		r.login = membership.NewLogin(cfg.User, cfg.Password).WithPasswordSource(cfg.PasswordSource)
	}

	metrics := member
	if cfg.EtcdMetricsURL != "" {
		if metrics, err = endpoint.Parse(cfg.EtcdMetricsURL); err != nil {
			return nil, fmt.Errorf("--etcd-metrics-url: %w", err)
		}
	}
	var metricsTLS func() (*tls.Config, error)
	if metrics.UsesTLS(r.secure) {
		metricsTLS = r.peerTLS.ClientConfig
	}
	r.Scraper = etcdmetrics.NewScraper(metrics, metricsTLS)

	r.conn, err = connect.Dialer{Source: client, Timeout: cfg.DialTimeout}.Dial(member)
	if err != nil {
		return nil, fmt.Errorf("--etcd-endpoint: %w", err)
	}
	return r, nil
}

func (r *remote) Close() {
	r.Scraper.Close()
	r.conn.Close()
}

// CheckQuorum carries the token. Without it etcd would take the CN of our certificate for the
// user, and log a stack trace if there is no such user.
func (r *remote) CheckQuorum(ctx context.Context) (membership.Report, error) {
	report, err := r.checks.check(ctx, r.login.TokenConn(r.conn))
	r.refused.Store(err == nil && report.Member == 0)
	return report, err
}

func (r *remote) CheckRead(ctx context.Context) (membership.Report, error) {
	return membership.CheckRead(ctx, r.login.TokenConn(r.conn))
}

// Status also obtains the token for the checks, which must not wait for a login.
func (r *remote) Status(ctx context.Context) (membership.Report, error) {
	report, err := membership.Status(ctx, r.login.Conn(r.conn))
	r.checks.noteVersion(report.Version)
	return report, err
}

func (r *remote) Members(ctx context.Context) (membership.Roster, error) {
	return membership.List(ctx, r.login.Conn(r.conn))
}

func (r *remote) TransferTo(ctx context.Context, target membership.ID) error {
	_, err := pb.NewMaintenanceClient(r.login.Conn(r.conn)).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: uint64(target)})
	return err
}

// CheckPermission asks for a transfer to ID zero, which no member has. etcd checks the permission first.
func (r *remote) CheckPermission(ctx context.Context) error {
	err := r.TransferTo(ctx, 0)
	if known := rpctypes.Error(err); known == rpctypes.ErrNotLeader || known == rpctypes.ErrBadLeaderTransferee {
		return nil
	}
	return err
}

// ShimsOf returns where the shim of another member may listen: on the host of its client URL, at this shim's own port,
// at 2378, and at the client port, which an embedded shim uses.
func (r *remote) ShimsOf(clientURL endpoint.Endpoint) []endpoint.Endpoint {
	return slices.Compact([]endpoint.Endpoint{clientURL.WithPort(r.shimPort), clientURL.WithPort(endpoint.ShimPort), clientURL})
}

func (r *remote) DialShim(shim endpoint.Endpoint) (*grpc.ClientConn, error) {
	if !shim.UsesTLS(r.peerTLS.HasFiles()) {
		return connect.Dialer{}.Dial(shim)
	}
	return connect.Dialer{Source: r.peerTLS}.Dial(shim)
}
