package command

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/client/gateway"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/servershim"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
	"github.com/quorumwise/quorumwise/servershim/internal/buildinfo"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

type gatewayOptions struct {
	config     gateway.Config
	connection connectionFlags
	grpc       grpcFlags
	logs       logFlags
	pprof      pprofFlag
}

func newGatewayCommand() *cobra.Command { return new(gatewayOptions).command() }

// command returns the command whose flags fill o.
func (o *gatewayOptions) command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "gateway",
		Short: "Run a proxy that provides failover for etcd clients in any language",
		Long: `Run a proxy that provides failover for etcd clients in any language.

The gateway serves etcd's gRPC and JSON APIs, and forwards each call to a healthy member. The client's
connection, watches and leases survive a failover. Clients log in to etcd with their own passwords.

If the members speak TLS, give --cert-file to serve TLS, or --grpc to serve plain text. etcd sees only the
gateway's certificate, so every client would gain the permissions of --cert. That takes both --grpc and
--lend-certificate. Without these flags, the gateway exits and prints the commands to choose from.

With --grpc=false it replaces 'etcd gateway start', with the same flags and defaults. It relays TCP, so TLS
runs from the client to the member. To fail over, it holds the connection for up to 7 s, while a write can be
in flight, and then closes it. If the members are behind a load balancer, the relay needs --cluster to fail over.

If one DNS name stands for the cluster, the gateway finds the members behind it. If etcd has authentication
enabled, give --user, which is only for the gateway's own checks. The log and /health say when failover
cannot work, and why.

SIGHUP stops the gateway like SIGTERM. Certificates, the CRL and the password file are read again without a signal.`,
		Example: `  quorumshim gateway --endpoints a:2379,b:2379,c:2379
  quorumshim gateway --endpoints etcd.default.svc:2379 --user gateway --password-file password.txt
  quorumshim gateway --endpoints https://etcd.example.com:2379 --cacert ca.pem --cert-file server.pem --key-file server.key
  quorumshim gateway --grpc=false --endpoints https://127.0.0.1:2379 --cluster --prefer first --cacert ca.pem --cert client.pem --key client.key`,
		Args:              flagsOnly("--endpoints", "start"), // as etcd has it
		PersistentPreRunE: o.applyEnvironment,
		RunE:              func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	f, c := cmd.Flags(), &o.config
	f.StringVar(&c.ListenAddr, "listen-addr", "127.0.0.1:23790", "`host:port` that clients connect to")
	f.StringArrayVar(&c.Endpoints, "endpoints", []string{"127.0.0.1:2379"}, "comma-separated client `URLs` of the members, or one name for all of them")
	f.StringVar(&c.DiscoverySRV, "discovery-srv", "", "DNS `domain` whose SRV records name up to 32 members, instead of --endpoints; the records are read every 30s, and their targets are trusted")
	f.StringVar(&c.DiscoverySRVName, "discovery-srv-name", "", "`suffix` of the service name in the SRV records")
	f.BoolVar(&c.InsecureDiscovery, "insecure-discovery", false, "also use the SRV records of members without TLS")
	f.BoolVar(&c.WaitForDNS, "wait-for-dns", false, "if no endpoint resolves at startup, accept clients and wait for one instead of exiting")
	f.BoolVar(&c.Cluster, "cluster", false, "use every member in etcd's member list, even if --endpoints names only one")
	f.BoolVar(&c.NoDiscovery, "no-discovery", false, "do not look for the members behind a shared name or a load balancer")
	f.StringVar((*string)(&c.Prefer), "prefer", string(gateway.Any), "where new relayed connections go: any (spread over healthy members), first (endpoint) or leader")
	f.DurationVar(&c.RetryDelay, "retry-delay", time.Minute, "how long the relay prefers other members after it has failed to connect to one")
	f.DurationVar(&c.StallTolerance, "stall-tolerance", prober.DefaultStallTolerance, "how long a member may stall before it is ejected, at least 200ms")
	f.DurationVar(&c.CheckInterval, "check-interval", 0, "how often a healthy member is checked while nothing is late, from 250ms to 2s (default: two to four times a second)")
	f.IntVar(&c.MaxConnections, "max-connections", 0, "refuse clients beyond this `number` (default: as many as the limit of open files allows)")
	f.StringVar(&c.MetricsListen, "metrics-listen", "", "`host:port` to serve /metrics and /health on (default: none)")
	o.connection.register(f, time.Second)
	o.grpc.register(f)
	o.logs.register(f)
	o.pprof.register(f)
	return cmd
}

// hasCAAlias reports whether --trusted-ca-file is another name for --cacert, as in "etcd gateway". Otherwise it is the CA of the
// gateway's clients.
func (o *gatewayOptions) hasCAAlias(flags *pflag.FlagSet) bool {
	if flags.Changed("grpc") {
		return !o.grpc.enabled
	}
	return o.grpc.server.Cert == ""
}

// applyEnvironment also copies the value of an alias to --cacert. Either flag then wins over the variables of both.
func (o *gatewayOptions) applyEnvironment(cmd *cobra.Command, args []string) error {
	if err := ownEnvironment.apply(cmd.Flags(), []string{"grpc", "cert-file"}); err != nil {
		return err
	}
	if !o.hasCAAlias(cmd.Flags()) {
		return applyEnvironment(cmd, args)
	}
	flag, alias := cmd.Flag("cacert"), cmd.Flag("trusted-ca-file")
	if flag.Changed || alias.Changed {
		flag.Changed, alias.Changed = true, true
	}
	if err := applyEnvironment(cmd, args); err != nil {
		return err
	}
	return flag.Value.Set(cmp.Or(alias.Value.String(), flag.Value.String()))
}

func (o *gatewayOptions) run(cmd *cobra.Command) error {
	if o.grpc.enabled {
		defer tuneHeap()() // This comes first: Go would clear the ballast if it overlapped memory that has been freed.
	}
	log, err := o.logs.logger(cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	slog.SetDefault(log)
	warnOfUnusedVariables(log, cmd)
	warnOfUnusedAddresses(log, cmd.Flags())
	o.warnOfOtherMode(log, cmd.Flags())
	o.warnOfOtherDiscovery(log, cmd.Flags())
	if o.hasCAAlias(cmd.Flags()) {
		o.grpc.server.CA = "" // --cacert has its value.
	}
	if err := o.connection.resolve(cmd); errors.Is(err, errNoPassword) {
		// Relaying and quorum checks need no login, and the variable may be meant for a shim.
		log.Warn("--user has no password, so the gateway does not log in: give --password-file", "user", admin.PrintableUser(o.connection.user))
		o.connection.user = ""
	} else if err != nil {
		return err
	}
	secure, err := o.usesTLS()
	if err != nil {
		return fmt.Errorf("--endpoints: %w", err)
	}
	if !secure && o.connection.files != (servershim.TLS{}) {
		log.Warn("--cacert, --cert and --key are ignored for http:// endpoints: write https, or remove them")
		o.connection.files = servershim.TLS{}
	}
	c := o.config
	c.Pprof = o.pprof.handler()
	sources := gatewaySources{member: connect.Files(o.connection.files).ForClient(), server: o.grpc.serverSource()}
	c.InspectCertificates = sources.inspector()
	c.Credentials, err = sources.member.ClientCredentials(secure)
	if err != nil {
		return err
	}
	if err := o.requireSafeDefault(cmd.Flags(), secure); err != nil {
		return err
	}
	c.Relay = !o.grpc.enabled
	if c.GRPC, err = o.grpc.config(cmd.Flags(), connect.Files(o.connection.files), sources, secure); err != nil {
		return err
	}
	if err := o.grpc.logLending(log, connect.Files(o.connection.files)); err != nil {
		return err
	}
	c.User, c.Password, c.DialTimeout = o.connection.user, o.connection.password, o.connection.dialTimeout
	c.PasswordSource = o.connection.passwordSource(log)
	// Registering fails only if another gateway of this process already has these metrics.
	if build := buildinfo.Gauge("quorumwise_gateway_build_info"); prometheus.Register(build) == nil {
		defer prometheus.Unregister(build)
	}
	if prometheus.Register(sources.all()) == nil {
		defer prometheus.Unregister(sources.all())
	}
	return gateway.Run(cmd.Context(), c)
}

// warnOfUnusedAddresses names the addresses that give way to the first socket that systemd passes.
func warnOfUnusedAddresses(log *slog.Logger, flags *pflag.FlagSet) {
	sockets := passedSockets()
	if sockets < 1 {
		return
	}
	if flag := flags.Lookup("listen-addr"); flag.Changed {
		warnOfIgnored(log, settingName(flag), "systemd passes the socket: set ListenStream in this service's socket unit, as with 'systemctl edit quorumshim-gateway.socket'")
	}
	if sockets > 1 {
		warnOfIgnored(log, "ListenStream", "only the first of systemd's sockets is served: write an empty ListenStream= before your address")
	}
}

// warnOfOtherMode names the settings of the relay in the gRPC mode, and the reverse.
func (o *gatewayOptions) warnOfOtherMode(log *slog.Logger, flags *pflag.FlagSet) {
	if o.grpc.enabled {
		warnOfIgnoredFlags(log, flags, "in the gRPC mode it applies only to relayed connections, such as WebSocket, and not to gRPC calls", "prefer", "retry-delay")
		return
	}
	warnOfIgnoredFlags(log, flags, "it has no effect with --grpc=false", grpcOnlyFlags...)
	if ca := flags.Lookup("cacert"); ownEnvironment.hasSet(ca) && ca.Value.String() != ownEnvironment.value(ca.Name) {
		warnOfIgnored(log, settingName(ca), "with --grpc=false, QUORUMSHIM_TRUSTED_CA_FILE means the same and overrides it")
	}
}

// warnOfOtherDiscovery names the settings for the source of endpoints that is not in use.
func (o *gatewayOptions) warnOfOtherDiscovery(log *slog.Logger, flags *pflag.FlagSet) {
	if o.config.DiscoverySRV == "" {
		warnOfIgnoredFlags(log, flags, "it needs --discovery-srv", "discovery-srv-name", "insecure-discovery")
	} else if flag := flags.Lookup("endpoints"); flag.Changed {
		warnOfIgnored(log, settingName(flag), "--discovery-srv names the members")
	}
}

// usesTLS decides for the checks of all members. With the wrong choice every check would fail.
func (o *gatewayOptions) usesTLS() (bool, error) {
	hasFiles := o.connection.files != servershim.TLS{}
	if o.config.DiscoverySRV != "" {
		return hasFiles || !o.config.InsecureDiscovery, nil
	}
	endpoints, err := endpoint.ParseList(o.config.Endpoints...)
	if err != nil {
		return false, err
	}
	secure := slices.IndexFunc(endpoints, func(e endpoint.Endpoint) bool { return e.Scheme == endpoint.HTTPS })
	plain := slices.IndexFunc(endpoints, func(e endpoint.Endpoint) bool { return e.Scheme == endpoint.HTTP })
	switch {
	case plain >= 0 && secure >= 0:
		return false, fmt.Errorf("%s wants TLS and %s does not: write the same for all", endpoints[secure], endpoints[plain])
	case plain >= 0:
		return false, nil
	}
	return hasFiles || secure >= 0, nil
}
