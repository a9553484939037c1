package scenario

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/verdict"
	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
	"github.com/quorumwise/quorumwise/e2e/load"
)

// Hosts maps [load.Ours] and [load.Official] to the name of the host on which that application runs in the
// [cluster.Network].
var Hosts = map[string]string{load.Ours: "app1", load.Official: "app2"}

// Stage is the running test environment into which an [Act] injects its fault.
type Stage struct {
	// Network connects the members and the applications.
	Network cluster.Network
	// Cluster is the etcd cluster under test.
	Cluster *cluster.Cluster
	// Apps holds the running applications under the keys [load.Ours] and [load.Official]. It is empty after [Setup].
	Apps map[string]*load.App

	// PauseApps, if set, freezes and resumes applications that are not in Apps.
	PauseApps func(paused bool) error

	options Options
	grpc    bool              // see [Scenario.GRPC]
	certs   cluster.Certs     // of the applications, and of a gateway with --grpc
	aimed   *cluster.Member   // see Aim
	hits    []*cluster.Member // each time that a fault singled one out

	facts     verdict.Facts // what the faults have done
	hitLeader bool          // the current one has made the leader fail
}

// Setup starts the network and the cluster for a scenario, without applications.
func Setup(ctx context.Context, sc Scenario, o Options) (*Stage, error) {
	o = sc.deployment(o)
	o.simulation = virtual.From(ctx)
	// Shims compare their disks, and look for each other at the standard port.
	o.StandardPorts = o.StandardPorts || sc.SlowLeader != 0
	n, err := o.network()
	if err != nil {
		return nil, err
	}
	s := &Stage{Network: n, Apps: map[string]*load.App{}, options: o, grpc: sc.GRPC}
	if sc.plan != nil && sc.plan.Scaled {
		setPeerRTTs(o.simulation, *sc.plan)
	}
	if err := s.startCluster(ctx, sc); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	s.certs = s.Cluster.Certs()
	if err := s.fill(ctx, sc.Data); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close stops the cluster and closes the network. Stop all applications and gateways first.
func (s *Stage) Close() error { return errors.Join(s.Cluster.Close(), s.Network.Close()) }

func (o Options) network() (cluster.Network, error) {
	if n, ok := o.simulation.(cluster.Network); ok {
		return n, nil
	}
	if o.Hosts {
		return cluster.NewHosts()
	}
	return cluster.NewRelays(), nil
}

func (s *Stage) startCluster(ctx context.Context, sc Scenario) error {
	gateway, err := s.Network.Listen(Hosts[load.Ours], cluster.GatewayPort)
	if err != nil {
		return err
	}
	gatewayIP, _, _ := net.SplitHostPort(gateway)
	o := s.options
	etcdFlags := sc.etcdFlags(o)
	var electionTimeout time.Duration
	if sc.plan != nil {
		electionTimeout = sc.plan.Timers.ElectionTimeout
		flags, err := eventFlags(*sc.plan, o.Dir)
		if err != nil {
			return err
		}
		etcdFlags = append(etcdFlags, flags...)
	}
	s.Cluster, err = cluster.Start(ctx, cluster.Config{
		Network: s.Network, Dir: o.Dir, Etcd: o.Etcd,
		TLS: o.TLS, Auth: o.Auth, Topology: o.Topology, StandardPorts: o.StandardPorts,
		Members: sc.Members, Shims: sc.Shims, ShimFlags: sc.shimFlags(o), EtcdFlags: etcdFlags,
		Disks: sc.Needs == Disks, SlowDisks: sc.Needs == SlowDisks, ElectionTimeout: electionTimeout,
		ServerNames: func(names []string) []string { return append(names, gatewayIP) },
	})
	return err
}

// etcdFlags keep work that is not under test out of the measured waits.
func (sc Scenario) etcdFlags(o Options) (flags []string) {
	if sc.plan != nil {
		flags = append(flags, "--bcrypt-cost", "4") // Seeds log in during their faults.
	}
	// Each compaction reads all data, and blocks the member for one batch of keys at a time. The default
	// batch is 10 MB of the data of [Stage.fill], which takes up to 0.2 s once it has left the page cache.
	// Only the built-in etcd gets the flag, because it has another name before etcd 3.6.
	if sc.Data > 0 && len(o.Etcd) == 0 {
		flags = append(flags, "--compaction-batch-limit", "100")
	}
	return flags
}

// rootFlags override the user of [cluster.Cluster.ClientFlags], for commands that move the leadership.
func (o Options) rootFlags() []string {
	if !o.Auth {
		return nil
	}
	return []string{"--user", cluster.RootUser + ":" + cluster.RootPassword}
}

// fill writes data outside the keys that the applications use.
func (s *Stage) fill(ctx context.Context, megabytes int) error {
	leader, err := s.Cluster.Leader(ctx)
	if err != nil {
		return err
	}
	for i := range megabytes {
		var puts []clientv3.Op
		for j := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprint("data", i, ".", j), strings.Repeat("x", 10_000)))
		}
		if _, err := leader.Client().Txn(ctx).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

// StartGateway starts our gateway at a host, with the cluster's endpoints and credentials, and returns
// its URL. The member given to [Stage.Aim], if any, is its first endpoint. It runs with --grpc if the
// scenario says so.
func (s *Stage) StartGateway(ctx context.Context, host, log string, flags ...string) (*cluster.Process, string, error) {
	endpoints, err := s.endpoints(host)
	if err != nil {
		return nil, "", err
	}
	p, address, err := cluster.Gateway(ctx, s.Network, host, "shim", endpoints, log, slices.Concat(s.Cluster.ClientFlags(), s.modeFlags(), flags)...)
	return p, s.Cluster.URL(address), err
}

// modeFlags returns what the gateway's mode needs in this deployment.
func (s *Stage) modeFlags() []string {
	switch {
	case s.grpc && s.options.TLS:
		server := s.Cluster.Members()[0].Certs() // Every member's certificate names the gateway's address too.
		return []string{
			"--grpc", "--cert-file", server.Cert, "--key-file", server.Key, "--trusted-ca-file", server.CA,
			// The gateway lends the applications' certificate, so that its expiry also hinders the gateway.
			"--cert", s.certs.Cert, "--key", s.certs.Key, "--lend-certificate",
		}
	case s.grpc:
		return []string{"--grpc"}
	case s.options.hasBalancer():
		return []string{"--cluster"} // A relay reaches the members only at their advertised URLs.
	}
	return nil
}

func (o Options) hasBalancer() bool { return o.Topology.Shared() && o.Topology != cluster.DNS }

// endpoints returns the URLs that a client at the host is given.
func (s *Stage) endpoints(host string) ([]string, error) {
	if s.options.Topology.Shared() {
		return s.Cluster.Endpoints(), nil
	}
	var urls []string
	for _, m := range s.aimedFirst(s.Cluster.Members()) {
		address, err := s.Network.Dial(host, m.Name, cluster.ClientPort)
		if err != nil {
			return nil, err
		}
		urls = append(urls, s.Cluster.URL(address))
	}
	return urls, nil
}
