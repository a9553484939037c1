package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/recovery"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// checkRecovery asks both applications whether their clients work on the healthy cluster. The official client's results
// matter only if ours is stuck, so the check ends as soon as ours has passed.
func (r *run) checkRecovery(ctx context.Context) error {
	if err := r.writeWatchedKeys(ctx, recovery.Value); err != nil {
		return fmt.Errorf("begin the recovery check: %w", err)
	}
	r.note("the recovery check begins")
	checking, cancel := context.WithTimeout(ctx, recovery.Timeout)
	official := make(chan []load.Record)
	go func() { official <- r.Apps[load.Official].CheckRecovery(checking) }()
	ours := r.Apps[load.Ours].CheckRecovery(checking)
	cancel()
	r.play.Recovery = map[string][]load.Record{load.Ours: ours, load.Official: <-official}
	return ctx.Err()
}

// maxReconnectBackoff is gRPC's default of two minutes, with its jitter.
const maxReconnectBackoff = 144 * time.Second

// allowConnections ends an obstacle to new connections. Until then, the cluster is not healthy for a client that has lost its own.
func (r *run) allowConnections(ctx context.Context) (err error) {
	plan := r.scenario.plan
	switch {
	case plan == nil || !plan.Obstacle.PreventsConnections():
		return nil
	case plan.Obstacle == draw.CertificateExpired:
		err = r.renewCerts()
	default:
		err = r.Network.(refusingNetwork).AcceptClients()
	}
	r.note("new connections work again")
	if plan.Entry == draw.Gateway || plan.Entry == draw.GRPCGateway {
		// The gateway's clients have gRPC's backoff, whose pause is at most as long as they have been failing.
		clock.Sleep(ctx, min(time.Since(r.play.Fault), maxReconnectBackoff)-recovery.Timeout/2)
	}
	return err
}

// renewCerts replaces the files of the expired certificate, which applications and gateways read for each connection.
func (r *run) renewCerts() error {
	renewed, err := r.Cluster.IssueCert(r.commonName())
	if err != nil {
		return err
	}
	return errors.Join(os.Rename(renewed.Cert, r.certs.Cert), os.Rename(renewed.Key, r.certs.Key))
}
