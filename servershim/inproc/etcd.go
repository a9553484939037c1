// Package inproc runs an embedded etcd that tells its own quorum, on its own client port.
package inproc

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim"
)

// Etcd is an embedded etcd with a shim.
type Etcd struct {
	*embed.Etcd
	shim   *servershim.Shim
	cancel context.CancelFunc
	wg     sync.WaitGroup

	handsOver bool
}

// StartEtcd is embed.StartEtcd with a shim. etcd's port then answers for the services of package
// healthsvc; the empty name stays etcd's, and a learner refuses them, as it refuses all health
// calls. A zero ElectionTimeout means that of cfg.
func StartEtcd(cfg *embed.Config, opts servershim.Options) (*Etcd, error) {
	with := *cfg
	health, err := addHealth(&with, &opts)
	if err != nil {
		return nil, err
	}
	etcd, err := embed.StartEtcd(&with)
	if err != nil {
		health.Stop()
		return nil, err
	}
	return startShim(etcd, health, opts), nil
}

// addHealth makes the etcd of cfg answer with the returned server, and completes opts from cfg.
func addHealth(cfg *embed.Config, opts *servershim.Options) (*healthsvc.Server, error) {
	opts.ElectionTimeout = cmp.Or(opts.ElectionTimeout, time.Duration(cfg.ElectionMs)*time.Millisecond)
	if err := opts.Validate(); err != nil {
		return nil, fmt.Errorf("inproc: %w", err)
	}
	health := healthsvc.NewServer()
	health.SetDrainPolicy(opts.AllowDrain, opts.Logger) // etcd may serve before the shim exists.
	cfg.GRPCAdditionalServerOptions = append(health.Intercept(), cfg.GRPCAdditionalServerOptions...)
	return health, nil
}

// startShim watches etcd from when it is ready until it stops.
func startShim(etcd *embed.Etcd, health *healthsvc.Server, opts servershim.Options) *Etcd {
	ctx, cancel := context.WithCancel(context.Background())
	src := source{EtcdServer: etcd.Server, tls: etcd.Config().ClientTLSInfo}
	e := &Etcd{Etcd: etcd, shim: servershim.New(src, health, opts), cancel: cancel, handsOver: opts.Handover}
	e.wg.Go(func() {
		select {
		case <-etcd.Server.ReadyNotify():
			e.shim.Run(ctx)
		case <-ctx.Done():
		}
	})
	e.wg.Go(func() {
		select {
		case <-etcd.Server.StoppingNotify(): // by itself, as when it is removed from its cluster
		case <-ctx.Done():
		}
		cancel()
		health.Stop()
	})
	return e
}

// Drain says from now on that the member is about to stop. Give clients some seconds before Close.
// With [servershim.Options.Handover], Drain first transfers the leadership, which takes at most 2.5 s.
func (e *Etcd) Drain() { e.shim.Drain() }

// Close ends the shim, and then etcd, which would wait for the shim's streams otherwise.
// With [servershim.Options.Handover], it calls Drain first.
func (e *Etcd) Close() {
	e.stopShim()
	e.Etcd.Close()
}

func (e *Etcd) stopShim() {
	if e.handsOver {
		e.Drain()
	}
	e.cancel()
	e.wg.Wait()
}
