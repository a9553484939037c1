// Package inproc is for Go programs that embed etcd, and adds a shim to their member. The member then reports whether
// it has a quorum on its own client port, over the gRPC health protocol (see [healthsvc]). quorumwise's Go client and
// gateway find the shim there without configuration.
//
// Replace [embed.StartEtcd] with [StartEtcd], which takes the same *embed.Config:
//
//	etcd, err := inproc.StartEtcd(cfg, servershim.Options{})
//	if err != nil {
//		return err
//	}
//	defer etcd.Close()
//
//	<-ctx.Done()                // Serve until the program has to stop.
//	etcd.Drain()                // Tell clients to move to other members,
//	time.Sleep(5 * time.Second) // and give them time to do so.
//
// An embedded shim needs no etcd user. Unlike a separate shim, it cannot protect clients from writes that a partition
// has delayed: see [servershim.Config.DropLateWrites].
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

// Etcd is an embedded etcd with a shim. Create one with [StartEtcd].
type Etcd struct {
	// Etcd is the running member. Stop it with the outer [Etcd.Close], which also stops the shim.
	*embed.Etcd
	shim   *servershim.Shim
	cancel context.CancelFunc
	wg     sync.WaitGroup

	handsOver bool
}

// StartEtcd is like [embed.StartEtcd], but also starts a shim. It does not wait until the member is ready; use
// Server.ReadyNotify for that. If opts.ElectionTimeout is zero, it is taken from cfg.
//
// etcd's client port then serves the health services of package [healthsvc]. Checks of the empty service name are
// still answered by etcd itself, so they say nothing about the quorum. While the member is a learner, etcd rejects
// all health calls, including those for the shim.
func StartEtcd(cfg *embed.Config, opts servershim.Options) (*Etcd, error) {
	opts.ElectionTimeout = cmp.Or(opts.ElectionTimeout, time.Duration(cfg.ElectionMs)*time.Millisecond)
	if err := opts.Validate(); err != nil {
		return nil, fmt.Errorf("inproc: %w", err)
	}
	health := healthsvc.NewServer()
	health.SetDrainPolicy(opts.AllowDrain, opts.Logger) // etcd may serve before the shim exists.
	withHealth := *cfg
	withHealth.GRPCAdditionalServerOptions = append(health.Intercept(), cfg.GRPCAdditionalServerOptions...)
	etcd, err := embed.StartEtcd(&withHealth)
	if err != nil {
		health.Stop()
		return nil, err
	}
	return startShim(etcd, health, opts), nil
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

// Drain marks the member as draining, which tells clients to move to other members. It cannot be undone. It does
// not wait for the clients, so allow a few seconds before you call [Etcd.Close]. With
// [servershim.Options.Handover], Drain first tries for up to 2.5 s to transfer the leadership.
func (e *Etcd) Drain() { e.shim.Drain() }

// Close stops the shim and then etcd, so that etcd does not wait for open health streams. With
// [servershim.Options.Handover], it calls [Etcd.Drain] first.
func (e *Etcd) Close() {
	if e.handsOver {
		e.Drain()
	}
	e.cancel()
	e.wg.Wait()
	e.Etcd.Close()
}
