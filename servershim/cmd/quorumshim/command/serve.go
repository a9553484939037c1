package command

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// minElectionTimeout catches a number that was meant as seconds.
const minElectionTimeout = 50 * time.Millisecond

type serveOptions struct {
	config          servershim.Config
	connection      connectionFlags
	logs            logFlags
	pprof           pprofFlag
	etcdConfig      string
	electionTimeout string
	handover        handoverMode
}

func newServeCommand() *cobra.Command {
	var o serveOptions
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run beside one etcd member and publish its health",
		Long: `Run beside one etcd member and publish its health over the gRPC health protocol.

With --etcd-config, the shim takes the endpoint, certificates, election timeout and metrics URL from
etcd's own configuration, and listens on port 2378 of each of etcd's client addresses. Other flags
override it. It also applies etcd's CRL, allowed names, cipher suites and TLS versions to its own clients.
The file is etcd's YAML, an environment file, a systemd unit or drop-in, or a pod manifest.

If etcd has authentication enabled, give --user so that the shim can learn the leader, the members and
alarms. The user needs no role, except root for --handover and --move-slow-leader.

After SIGTERM the shim reports the member as draining for --drain-time, so that clients move away.
Stop the shim first, and etcd after it has exited. A second SIGTERM stops it immediately.
SIGHUP stops the shim like SIGTERM. Certificates and the password file are read again without a signal.

With --handover, the leader's shim first transfers the leadership, so that no write is dropped when etcd
stops. Use 'always' if etcd stops whenever the shim does, as in a pod. With 'announced', the shim does so
only if it has received SIGUSR1, which the shipped systemd unit sends when etcd is stopping too.

Each health service is SERVING when:

  etcd.serving  the member is usable; for load balancers and probes (also the empty service name)
  etcd.quorum   a recent quorum check (a linearizable read) has passed
  etcd.leader   the member is the leader and has quorum
  etcd.read     it answers serializable reads
  etcd.write    it has quorum and there is no alarm
  etcd.voter    it is a voting member
  etcd.live     the shim is running`,
		Example: `  quorumshim serve --listen :2378
  quorumshim serve --etcd-config /etc/default/etcd --user shim --password-file /etc/quorumshim/password
  quorumshim serve --etcd-endpoint https://127.0.0.1:2379 --cacert ca.pem --cert client.pem --key client.key \
    --listen :2378 --cert-file server.pem --key-file server.key --trusted-ca-file ca.pem`,
		Args: flagsOnly("--etcd-endpoint"),
		RunE: o.run,
	}
	o.register(cmd.Flags())
	return cmd
}

func (o *serveOptions) register(f *pflag.FlagSet) {
	c := &o.config
	o.connection.register(f, connect.DefaultTimeout)
	o.logs.register(f)
	o.pprof.register(f)
	f.StringVar(&o.etcdConfig, "etcd-config", "", "take defaults from etcd's YAML, environment, systemd unit or pod manifest `file`")
	f.StringVar(&c.EtcdEndpoint, "etcd-endpoint", defaultEndpoint, "client `URL` of the member beside this shim")
	f.StringVar(&c.EtcdMetricsURL, "etcd-metrics-url", "", "`URL` of the member's metrics, for its disk latency (default: --etcd-endpoint)")
	f.StringVar(&o.electionTimeout, "election-timeout", "1000", "etcd's election timeout, in milliseconds or as a `duration` such as 1s")

	f.StringVar(&c.Listen, "listen", "localhost:"+endpoint.ShimPort, "`host:port` to serve health checks on, or a comma-separated list of such addresses")
	f.StringVar(&c.Server.Cert, "cert-file", "", "serve TLS with this certificate `file` (default: plain text)")
	f.StringVar(&c.Server.Key, "key-file", "", "private key `file` for --cert-file")
	f.StringVar(&c.Server.CA, "trusted-ca-file", "", "require client certificates signed by a CA in this `file`")
	f.IntVar(&c.MaxConnections, "max-connections", 0, "limit on client connections (default: 10000, or what the descriptor limit allows)")
	f.StringVar(&c.MetricsListen, "metrics-listen", "", "`host:port` to serve /metrics on (default: none)")

	f.BoolVar(&c.DropLateWrites, "drop-late-writes", true, "reset connections to partitioned peers, so that abandoned writes cannot arrive late; needs Linux and CAP_NET_ADMIN")
	f.BoolVar(&c.MoveSlowLeader, "move-slow-leader", false, "transfer the leadership when this member's disk is persistently slower than another voter's")
	f.StringVar((*string)(&o.handover), "handover", string(handoverNever), "`when` to transfer the leadership on SIGTERM: never, always, or announced (only after SIGUSR1)")
	f.StringVar(&c.PeerShims, "peer-shims", "", "`addresses` of the other shims, for --handover and --move-slow-leader (default: the members' hosts, at the port of --listen)")
	f.StringVar((*string)(&c.AllowDrain), "allow-drain", "local", "`clients` that may drain the member: none, or a list of local (on Linux, root and the shim's user on this host), verified (any trusted certificate) and cn=NAME")
	f.DurationVar(&c.DrainTime, "drain-time", 5*time.Second, "how long to report draining after SIGTERM, while etcd is up")
}

func (o *serveOptions) run(cmd *cobra.Command, _ []string) error {
	if err := o.complete(cmd); err != nil {
		return err
	}
	return servershim.Serve(cmd.Context(), o.config)
}

// complete fills in the fields of the configuration that no flag sets directly.
func (o *serveOptions) complete(cmd *cobra.Command) (err error) {
	c := &o.config
	if c.Logger, err = o.logs.logger(cmd.ErrOrStderr()); err != nil {
		return err
	}
	warnOfUnusedVariables(c.Logger, cmd)
	if err := o.handover.applyTo(c); err != nil {
		return err
	}
	if !c.MoveSlowLeader && !c.Handover {
		warnOfIgnoredFlags(c.Logger, cmd.Flags(), "it needs --move-slow-leader or --handover", "peer-shims")
	}
	c.Pprof = o.pprof.handler()
	c.Client, c.DialTimeout = o.connection.files, o.connection.dialTimeout
	if c.ElectionTimeout, err = parseElectionTimeout(o.electionTimeout); err != nil {
		return fmt.Errorf("--election-timeout %w", err)
	}
	if o.etcdConfig != "" {
		if err := applyEtcdConfig(c, o.etcdConfig, cmd.Flags()); err != nil {
			return fmt.Errorf("--etcd-config: %w", err)
		}
	}
	err = o.connection.resolve(cmd)
	c.User, c.Password, c.PasswordSource = o.connection.user, o.connection.password, o.connection.passwordSource(c.Logger)
	if errors.Is(err, errNoPassword) {
		// Quorum checks need no login, so the shim is still useful.
		c.Logger.Warn("--user has no password: give --password-file", "user", admin.PrintableUser(c.User))
		return nil
	}
	return err
}

// parseElectionTimeout accepts milliseconds, as etcd does, or a duration.
func parseElectionTimeout(text string) (time.Duration, error) {
	timeout, err := time.ParseDuration(text)
	if milliseconds, numberErr := strconv.ParseUint(text, 0, 32); numberErr == nil {
		timeout, err = time.Duration(milliseconds)*time.Millisecond, nil
	}
	if err != nil || timeout < minElectionTimeout {
		return 0, fmt.Errorf("%s: want etcd's value, in milliseconds or as a duration such as 1s, and at least %v", text, minElectionTimeout)
	}
	return timeout, nil
}
