package servershim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/net/netutil"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/prober/incident"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
	"github.com/quorumwise/quorumwise/servershim/internal/connlimit"
)

// Serve runs a shim and its gRPC server until ctx is done. It then reports the member as draining for up to
// [Config.DrainTime], stops the server and returns nil.
//
// Serve returns an error if cfg is invalid, if a certificate file is unusable, or if it cannot listen. An
// unreachable member is not an error: the shim reports it as not serving, and keeps trying to connect.
func Serve(ctx context.Context, cfg Config) error {
	if cfg.DrainTime < 0 {
		return fmt.Errorf("--drain-time %v: want 0 or more", cfg.DrainTime)
	}
	if cfg.Pprof != nil && cfg.MetricsListen == "" {
		return errors.New("--enable-pprof needs --metrics-listen, where the profiles are served: give a host:port")
	}
	log, flushLog := incident.NonBlocking(cmp.Or(cfg.Logger, slog.Default()))
	defer flushLog()
	registry := prometheus.NewRegistry()
	opts := cfg.Options
	opts.Logger = log
	opts.Registerer = registry
	if err := opts.Validate(); err != nil {
		return err
	}
	isHandoverDue, stopWatching := watchHandover(cfg)
	defer stopWatching()
	limits, err := connlimit.Fit(cfg.MaxConnections, connlimit.Descriptors())
	if err != nil {
		return fmt.Errorf("--max-connections %d: %w", cfg.MaxConnections, err)
	}
	client := cfg.Client.forClient()
	server := connect.Files(cfg.Server).ForServer(cfg.ClientCRLFile)
	sources := connect.Sources{client, server}
	registry.MustRegister(sources)
	etcd, err := dialRemote(cfg, client, server)
	if err != nil {
		return err
	}
	defer etcd.Close()
	creds, err := server.ServerCredentials(cfg.ServerRestrictions)
	if err != nil {
		return err
	}
	open, err := listen(cfg.Listen, log)
	if err != nil {
		return fmt.Errorf("--listen: %w: want a free host:port", err)
	}
	defer open.close()
	etcd.shimPort = strconv.Itoa(open[0].Addr().(*net.TCPAddr).Port)
	metrics, err := serveMetrics(cfg.MetricsListen, registry, cfg.Pprof)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	defer metrics.Close()

	health := healthsvc.NewServer()
	all := newServers(open, creds, limitedHealth{health, limitConnections(limits, log, registry)})
	shim := New(etcd, health, opts)
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(registry)
	}
	stop := shim.startBeside(context.WithoutCancel(ctx), etcd, sources, cfg)
	defer stop()
	defer context.AfterFunc(ctx, func() {
		end := time.Now().Add(cfg.DrainTime)
		if isHandoverDue() {
			shim.handOver(handoverTimeout(cfg.DrainTime))
		}
		log.Info("draining", "for", cfg.DrainTime, "event", "drain_started")
		shim.drainFor(time.Until(end))
		health.Stop()
		defer time.AfterFunc(time.Second, all.stop).Stop() // for clients that do not leave
		all.stopGracefully()
	})()
	for _, lis := range open {
		log.Info("listening", "address", lis.Addr().String(), "etcd", etcd.conn.Target(), "max_connections", limits.Connections)
	}
	return all.serve()
}

// startBeside runs the shim with the tasks that it has beside a separate etcd process, until stop is called.
func (s *Shim) startBeside(ctx context.Context, etcd *remote, sources connect.Sources, cfg Config) (stop func()) {
	if etcd.secure && cfg.Server == (TLS{}) {
		s.warnings.set(healthsvc.Warning{
			Cause:  healthsvc.CauseNoTLS,
			Detail: "clients that reach etcd with TLS cannot ask this shim",
			Remedy: "give it --cert-file and --key-file",
		})
	}
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	tasks.Go(func() { s.Run(ctx) })
	if slices.ContainsFunc(sources, connect.Source.HasFiles) {
		tasks.Go(func() { s.watchCertificates(ctx, sources) })
	}
	if cfg.Client.Cert != "" {
		tasks.Go(func() { s.watchCertificateUser(ctx, etcd) })
	}
	if cfg.DropLateWrites {
		tasks.Go(func() { s.dropLateWrites(ctx, etcd) })
	} else {
		s.warnings.set(healthsvc.Warning{
			Cause:  healthsvc.CauseLateWritesOff,
			Detail: "late writes are not dropped: --drop-late-writes is off",
			Remedy: "turn it on, and give the shim CAP_NET_ADMIN",
		})
	}
	return func() {
		cancel()
		tasks.Wait()
	}
}

// newServer bounds what clients can do to the shim. With these buffers a listener costs 40 kB.
func newServer(creds grpc.ServerOption) *grpc.Server {
	return grpc.NewServer(
		creds,
		grpc.MaxHeaderListSize(16<<10), // else 150 kB of compressed headers grow to 300 MB
		grpc.MaxRecvMsgSize(1<<10),     // the name of a service
		grpc.MaxConcurrentStreams(100), // for one connection
		grpc.ConnectionTimeout(5*time.Second),
		grpc.ReadBufferSize(1<<10),
		grpc.WriteBufferSize(1<<10),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second, MaxConnectionIdle: 5 * time.Minute}),
	)
}

// maxMetricsConnections keeps scrapers from taking the file descriptors that checks and clients need.
const maxMetricsConnections = 16

func serveMetrics(address string, registry *prometheus.Registry, pprof http.Handler) (*http.Server, error) {
	process := prometheus.NewRegistry() // These stay out of the caller's Registerer, which may have them already.
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(prometheus.Gatherers{registry, process}, promhttp.HandlerOpts{}))
	if pprof != nil {
		mux.Handle("/debug/pprof/", pprof)
	}
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second}
	if address == "" {
		return server, nil
	}
	lis, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	server.SetKeepAlivesEnabled(false) // Idle scrapers would use up the few connections.
	go server.Serve(netutil.LimitListener(lis, maxMetricsConnections))
	return server, nil
}
