package member

import (
	"flag"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/pkg/v3/flags"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// etcdGlobals guards the package variables that etcd uses when it starts, and the result of etcdFlags.
var etcdGlobals sync.Mutex

// etcdFlags returns etcd's flags and the configuration that they set. They are defined only once, because that writes
// package variables which running members read.
var etcdFlags = sync.OnceValues(func() (*flag.FlagSet, *embed.Config) {
	set, cfg := flag.NewFlagSet("etcd", flag.ContinueOnError), embed.NewConfig()
	cfg.AddFlags(set)
	set.StringVar(&cfg.ClusterState, "initial-cluster-state", cfg.ClusterState, "")
	cfg.BcryptCost = 4 // The least. A login takes no virtual time anyway.
	return set, cfg
})

// borrowFlags returns a set that parses into cfg. Its flags have their defaults again after release.
func borrowFlags() (set *flag.FlagSet, cfg *embed.Config, release func()) {
	etcdGlobals.Lock()
	defined, cfg := etcdFlags()
	defaults := *cfg
	set = flag.NewFlagSet("etcd", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	defined.VisitAll(func(f *flag.Flag) {
		if f.Name != "feature-gates" { // All members share the gates, which have no way back.
			set.Var(f.Value, f.Name, f.Usage)
		}
	})
	return set, cfg, func() {
		// Some flags keep their value outside the configuration.
		set.Visit(func(f *flag.Flag) { _ = f.Value.Set(f.DefValue) })
		*cfg = defaults
		etcdGlobals.Unlock()
	}
}

// parseFlags takes the flags of the etcd command.
func parseFlags(args []string) (*embed.Config, error) {
	set, parsed, release := borrowFlags()
	defer release()
	if err := set.Parse(args); err != nil {
		return nil, err
	}
	cfg := new(*parsed)
	cfg.ListenClientUrls = flags.UniqueURLsFromFlag(set, "listen-client-urls")
	cfg.ListenPeerUrls = flags.UniqueURLsFromFlag(set, "listen-peer-urls")
	cfg.AdvertiseClientUrls = flags.UniqueURLsFromFlag(set, "advertise-client-urls")
	cfg.AdvertisePeerUrls = flags.UniqueURLsFromFlag(set, "initial-advertise-peer-urls")
	if !flags.IsSet(set, "initial-cluster") {
		cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	}
	cfg.MaxConcurrentStreams = flags.Uint32FromFlag(set, "max-concurrent-streams")
	if len(cfg.ListenClientUrls) != 1 || len(cfg.ListenPeerUrls) != 1 {
		return nil, fmt.Errorf("listen at %v and %v: a simulated member wants one client URL and one peer URL", cfg.ListenClientUrls, cfg.ListenPeerUrls)
	}
	return cfg, nil
}

// serverConfig does what embed.StartEtcd does, which cannot be used because it opens sockets.
func serverConfig(cfg *embed.Config, log io.Writer) (config.ServerConfig, error) {
	peers, err := types.NewURLsMap(cfg.InitialCluster)
	if err != nil {
		return config.ServerConfig{}, fmt.Errorf("--initial-cluster: %w", err)
	}
	retention, err := compactionRetention(cfg)
	if err != nil {
		return config.ServerConfig{}, fmt.Errorf("--auto-compaction-retention: %w", err)
	}
	level, err := zapcore.ParseLevel(cfg.LogLevel)
	if err != nil {
		return config.ServerConfig{}, fmt.Errorf("--log-level: %w", err)
	}
	encoder := zapcore.NewConsoleEncoder(zap.NewDevelopmentEncoderConfig())
	return config.ServerConfig{
		Name: cfg.Name, DataDir: cfg.Dir, ClientURLs: cfg.AdvertiseClientUrls, PeerURLs: cfg.AdvertisePeerUrls,
		InitialPeerURLsMap: peers, InitialClusterToken: cfg.InitialClusterToken, NewCluster: cfg.IsNewCluster(), ForceNewCluster: cfg.ForceNewCluster,
		StrictReconfigCheck: cfg.StrictReconfigCheck, MaxLearners: cfg.MaxLearners,

		TickMs: cfg.TickMs, ElectionTicks: cfg.ElectionTicks(), InitialElectionTickAdvance: cfg.InitialElectionTickAdvance, PreVote: cfg.PreVote,

		SnapshotCount: cfg.SnapshotCount, SnapshotCatchUpEntries: cfg.SnapshotCatchUpEntries,
		MaxSnapFiles: cfg.MaxSnapFiles, MaxWALFiles: cfg.MaxWalFiles, QuotaBackendBytes: cfg.QuotaBackendBytes,
		AutoCompactionMode: cfg.AutoCompactionMode, AutoCompactionRetention: retention,
		CompactionBatchLimit: cfg.CompactionBatchLimit, CompactionSleepInterval: cfg.CompactionSleepInterval,
		BackendBatchInterval: cfg.BackendBatchInterval, BackendBatchLimit: cfg.BackendBatchLimit,
		UnsafeNoFsync: true, // The latency of a disk is simulated.

		MaxTxnOps: cfg.MaxTxnOps, MaxRequestBytes: cfg.MaxRequestBytes, MaxConcurrentStreams: cfg.MaxConcurrentStreams,
		WatchProgressNotifyInterval: cfg.WatchProgressNotifyInterval,

		EnableGRPCGateway: cfg.EnableGRPCGateway, CORS: cfg.CORS, HostWhitelist: cfg.HostWhitelist,

		ClientCertAuthEnabled: cfg.ClientTLSInfo.ClientCertAuth, AuthToken: cfg.AuthToken, TokenTTL: cfg.AuthTokenTTL, BcryptCost: cfg.BcryptCost,

		CorruptCheckTime: cfg.CorruptCheckTime, CompactHashCheckTime: cfg.CompactHashCheckTime, DowngradeCheckTime: cfg.DowngradeCheckTime,
		V2Deprecation: cfg.V2DeprecationEffective(), ServerFeatureGate: cfg.ServerFeatureGate,

		Logger:               zap.New(zapcore.NewCore(encoder, zapcore.AddSync(log), level), panicsOnFatal),
		WarningApplyDuration: cfg.WarningApplyDuration, WarningUnaryRequestDuration: time.Hour,
	}, nil
}

// compactionRetention takes a number for revisions or hours, according to the mode, or else a duration.
func compactionRetention(cfg *embed.Config) (time.Duration, error) {
	number, err := strconv.Atoi(cfg.AutoCompactionRetention)
	switch {
	case err != nil:
		return time.ParseDuration(cfg.AutoCompactionRetention)
	case cfg.AutoCompactionMode == embed.CompactorModeRevision:
		return time.Duration(number), nil
	}
	return time.Duration(number) * time.Hour, nil
}

// panicsOnFatal shows a fatal error of etcd, which would otherwise end the whole test program without a word.
var panicsOnFatal = zap.WithFatalHook(zapcore.WriteThenPanic)
