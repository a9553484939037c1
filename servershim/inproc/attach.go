package inproc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim"
)

// Shim is the shim of an etcd that the program starts itself.
//
// Deprecated: Use [Etcd].
type Shim struct {
	health *healthsvc.Server
	opts   servershim.Options
	open   context.Context // ends with Close
	cancel context.CancelFunc

	mu       sync.Mutex
	etcd     *Etcd // nil until Start
	draining bool
}

// Attach modifies cfg so that an etcd started with it serves the health services. Call [Shim.Start] after
// [embed.StartEtcd], and [Shim.Close] before closing etcd. Attach uses only those fields of sc that also exist in
// [servershim.Options].
//
// Deprecated: Use [StartEtcd].
func Attach(cfg *embed.Config, sc servershim.Config) (*Shim, error) {
	if cfg == nil {
		return nil, errors.New("inproc: Attach needs an embed.Config, got nil")
	}
	opts := servershim.Options{
		ElectionTimeout: sc.ElectionTimeout, Interval: sc.Interval, WindowFloor: sc.WindowFloor,
		MoveSlowLeader: sc.MoveSlowLeader, PeerShims: sc.PeerShims, AllowDrain: sc.AllowDrain,
		Handover: sc.Handover, Logger: sc.Logger, Registerer: sc.Registerer,
	}
	health, err := addHealth(cfg, &opts)
	if err != nil {
		return nil, err
	}
	open, cancel := context.WithCancel(context.Background())
	return &Shim{health: health, opts: opts, open: open, cancel: cancel}, nil
}

// Start starts checking e, which must have been started with the configuration that was passed to [Attach].
func (s *Shim) Start(e *embed.Etcd) error {
	if e == nil || e.Server == nil {
		return errors.New("inproc: Start needs the result of a successful embed.StartEtcd")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.etcd != nil || s.open.Err() != nil {
		return errors.New("inproc: the shim was already started or closed: attach a new one")
	}
	s.etcd = startShim(e, s.health, s.opts)
	if s.draining {
		s.etcd.Drain()
	}
	return nil
}

// Serve serves the health services on lis, in addition to etcd's client port. It returns nil after [Shim.Close].
func (s *Shim) Serve(lis net.Listener, opts ...grpc.ServerOption) error {
	defaults := []grpc.ServerOption{grpc.MaxHeaderListSize(16 << 10)}
	server := grpc.NewServer(append(defaults, opts...)...)
	defer server.Stop()
	healthpb.RegisterHealthServer(server, s.health)
	defer context.AfterFunc(s.open, server.Stop)()
	if err := server.Serve(lis); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("inproc: serve on %v: %w", lis.Addr(), err)
	}
	return nil
}

// Drain marks the member as draining, like [Etcd.Drain].
func (s *Shim) Drain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining = true
	if s.etcd != nil {
		s.etcd.Drain()
	}
}

// Close ends the shim and its streams, but not etcd. It always returns nil.
func (s *Shim) Close() error {
	s.cancel()
	s.health.Stop()
	s.mu.Lock()
	etcd := s.etcd
	s.mu.Unlock()
	if etcd != nil {
		etcd.stopShim()
	}
	return nil
}
