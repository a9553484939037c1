package twin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
	"github.com/quorumwise/quorumwise/e2e/internal/warned"
	"github.com/quorumwise/quorumwise/e2e/internal/wire"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// route says which of the two sides is played.
type route string

const (
	direct            route = "direct"
	throughQuorumwise route = "through quorumwise"
)

// startupTime lets the gateway or the library find all members.
const startupTime = time.Second

// connection is what a client has open.
type connection interface {
	grpc.ClientConnInterface
	io.Closer
}

// side is one cluster with its client. Only the goroutine of the program uses it, except where a field says otherwise.
type side struct {
	plan
	route   route
	t       *testing.T
	ctx     context.Context
	dir     string // It has the logs of the shims, and of the gateway or the library.
	network *simulation.Network
	cluster *cluster.Cluster
	admin   *clientv3.Client // It is root at the leader, and stands for all other clients.
	connect func() connection

	conn        connection
	token       string
	streams     []*followedStream // Those of watches and observers, in the order of their opening.
	shared      *followedStream   // It gets the next watch of a client with a [wire.SharedStream].
	nextWatchID int64
	renewals    grpc.ClientStream // It is nil unless the client shares it, and has opened it.

	watchersBefore float64
	written        sync.Map // For each revision, the time.Time at which the leader had it.

	step       int
	newestTerm uint64
	lastCall   time.Time
	transcript []observation
}

var productCode = regexp.MustCompile(`quorumwise/(client|picker|prober|servershim)`)

// play returns what the client of a new cluster observes.
func play(t *testing.T, p plan, r route) (transcript []observation) {
	leaked := simulation.RunLeaking(t, func(t *testing.T, n *simulation.Network) {
		s := &side{plan: p, route: r, t: t, ctx: t.Context(), dir: t.TempDir(), network: n}
		s.startCluster()
		s.prepareRoute(r)
		s.conn = s.connect()
		defer s.conn.Close()
		time.Sleep(startupTime)
		for i, step := range p.steps {
			s.step = i
			if step.play(s); p.entry == viaLibrary {
				s.awaitFollowers() // Like the official client with several endpoints, the library may read at any member.
			}
		}
		transcript = s.transcript
		s.checkWarnings()
	})
	if productCode.MatchString(leaked) { // etcd can leave goroutines of its own.
		t.Errorf("%s, goroutines have outlived the simulation:\n%s", r, leaked)
	}
	return transcript
}

func (s *side) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("the harness has failed in step %d: %v", s.step, err)
	}
}

func (s *side) startCluster() {
	cfg := cluster.Config{
		Network: s.network, Dir: s.dir, Members: s.members, TLS: s.tls != noTLS, Auth: s.tokens != noPasswords, EtcdFlags: s.etcdFlags(),
		ServerNames: func(names []string) []string { return append(names, s.gatewayHost()) },
	}
	if s.shims {
		cfg.Shims = s.members
	}
	var err error
	s.cluster, err = cluster.Start(s.ctx, cfg)
	s.must(err)
	s.t.Cleanup(func() { s.must(s.cluster.Close()) })
	leader, err := s.cluster.Leader(s.ctx)
	s.must(err)
	s.admin = leader.Client()
	if cfg.Auth {
		s.addLimitedUser()
	}
	for _, m := range s.cluster.Members() {
		s.must(s.cluster.SetClientFault(m, cluster.Fault{Delay: s.rtt / 2}))
	}
	if s.lag > 0 {
		s.must(s.cluster.SetPeerFault(s.followers()[1], cluster.Fault{Delay: s.lag}))
	}
	s.noteWrites()
	s.watchersBefore = s.watchers()
}

func (s *side) etcdFlags() []string {
	flags := []string{"--grpc-keepalive-min-time=100ms", fmt.Sprint("--auth-token-ttl=", tokenTTL.Seconds())}
	// etcd keeps this interval in a package variable, so without the flag a cluster would have that of the previous seed.
	flags = append(flags, fmt.Sprint("--watch-progress-notify-interval=", s.progressInterval))
	flags = append(flags, s.incidentFlags...)
	if s.tokens != jwt {
		return flags
	}
	pair, err := testcert.Issue(testcert.Request{})
	s.must(err)
	dir := s.t.TempDir()
	key := filepath.Join(dir, "key.pem")
	s.must(pair.Write(filepath.Join(dir, "cert.pem"), key))
	return append(flags, fmt.Sprintf("--auth-token=jwt,priv-key=%s,sign-method=ES256,ttl=%v", key, tokenTTL))
}

func (s *side) addLimitedUser() {
	name := limitedUser.name
	_, err := s.admin.UserAdd(s.ctx, name, limitedUser.password)
	s.must(err)
	_, err = s.admin.RoleAdd(s.ctx, name)
	s.must(err)
	_, err = s.admin.UserGrantRole(s.ctx, name, name)
	s.must(err)
	_, err = s.admin.RoleGrantPermission(s.ctx, name, limitedPrefix, clientv3.GetPrefixRangeEnd(limitedPrefix), clientv3.PermissionType(clientv3.PermReadWrite))
	s.must(err)
}

// noteWrites records when each revision is written, from which the delay of its events is measured.
func (s *side) noteWrites() {
	s.revision() // A watch would not log in again if the new users have outdated the token.
	writes := s.admin.Watch(s.ctx, "", clientv3.WithFromKey(), clientv3.WithCreatedNotify())
	created := <-writes
	s.must(created.Err())
	go func() {
		for response := range writes {
			for _, e := range response.Events {
				s.written.LoadOrStore(e.Kv.ModRevision, time.Now())
			}
		}
	}()
}

func (s *side) followers() []*cluster.Member {
	followers, err := s.cluster.Followers(s.ctx)
	s.must(err)
	return followers
}

func (s *side) gatewayHost() string {
	address, err := s.network.Listen(cluster.ClientHost, cluster.GatewayPort)
	s.must(err)
	host, _, _ := net.SplitHostPort(address)
	return host
}

// prepareRoute sets how the client connects.
func (s *side) prepareRoute(r route) {
	member, err := s.cluster.Leader(s.ctx)
	if s.must(err); !s.atLeader {
		member = s.followers()[0]
	}
	if s.entry == viaLibrary {
		s.connect = func() connection { return s.newGoClient(r, member) }
		return
	}
	var certs cluster.Certs
	var config *tls.Config
	if s.tls != noTLS {
		certs, err = s.cluster.IssueCert("") // With passwords, etcd refuses JSON under a common name.
		s.must(err)
		config, err = certs.Config()
		s.must(err)
	}
	_, address, _ := strings.Cut(member.Endpoint(), "://")
	if r == throughQuorumwise {
		if address = s.startGateway(certs); s.tls == tlsAtEtcd {
			config = nil
		}
	}
	dial := s.network.Dialer(cluster.ClientHost)
	s.connect = func() connection { return wire.New(s.habits, address, config, dial) }
}

func (s *side) startGateway(lent cluster.Certs) (address string) {
	flags := []string{"--grpc"}
	if s.tls != noTLS {
		flags = append(flags, "--cacert", lent.CA, "--cert", lent.Cert, "--key", lent.Key, "--lend-certificate")
	}
	if server := s.cluster.Members()[0].Certs(); s.tls == tlsEverywhere {
		flags = append(flags, "--cert-file", server.Cert, "--key-file", server.Key, "--trusted-ca-file", server.CA)
	}
	if s.tokens != noPasswords {
		flags = append(flags, "--user", appUser.name+":"+appUser.password)
	}
	gateway, address, err := cluster.Gateway(s.ctx, s.network, cluster.ClientHost, "shim", s.cluster.Endpoints(), filepath.Join(s.dir, "gateway.log"), flags...)
	s.must(err)
	s.t.Cleanup(gateway.Kill)
	return address
}

// goClient is the connection of a clientv3.
type goClient struct {
	grpc.ClientConnInterface
	io.Closer
}

func (s *side) newGoClient(r route, member *cluster.Member) connection {
	cfg := s.cluster.ClientConfig()
	if s.tokens != noPasswords {
		cfg.Username, cfg.Password = s.user.name, s.user.password
	}
	var cli *clientv3.Client
	var err error
	if r == direct {
		cfg.Endpoints = []string{member.Endpoint()}
		cli, err = clientv3.New(cfg)
	} else {
		cli, err = client.New(cfg, client.WithDialer(s.network.Dialer(cluster.ClientHost)), client.WithLogger(s.newLogger()))
	}
	s.must(err)
	return goClient{cli.ActiveConnection(), cli}
}

func (s *side) newLogger() *slog.Logger {
	file, err := os.CreateTemp(s.dir, "library-*.log")
	s.must(err)
	s.t.Cleanup(func() { file.Close() })
	return slog.New(slog.NewTextHandler(file, nil))
}

// checkWarnings allows member_list, because the programs list the members through a gateway that advertises no URL.
func (s *side) checkWarnings() {
	justified := []client.Cause{"member_list"}
	if s.members == 1 {
		justified = append(justified, client.CauseSingleMember, client.CauseSingleEndpoint)
	}
	lines, err := warned.Falsely(s.dir, justified...)
	s.must(err)
	for _, line := range lines {
		s.t.Error(line)
	}
}

// awaitFollowers returns when every member has applied what has been written.
func (s *side) awaitFollowers() { time.Sleep(2*s.lag + 5*time.Millisecond) }

func (s *side) revision() int64 {
	current, err := s.admin.Get(s.ctx, "any", clientv3.WithCountOnly())
	s.must(err)
	return current.Header.Revision
}

// watchers counts those of all members in this process, because they share etcd's metrics.
//
// It reads only this gauge, because gathering all metrics is slow. etcd does not export it, but the registry returns it to
// whoever tries to register an equal one.
func (s *side) watchers() float64 {
	err := prometheus.Register(prometheus.NewGauge(prometheus.GaugeOpts{Name: "etcd_debugging_mvcc_watcher_total", Help: "Total number of watchers."}))
	registered, isKnown := errors.AsType[prometheus.AlreadyRegisteredError](err)
	if !isKnown {
		s.t.Fatalf("etcd has changed the metric for its watchers: %v", err)
	}
	var metric dto.Metric
	s.must(registered.ExistingCollector.(prometheus.Gauge).Write(&metric))
	return metric.GetGauge().GetValue()
}

// begin is the first step of every program.
func (s *side) begin() {
	s.logIn()
	for _, id := range leaseIDs {
		s.call(request{pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{ID: id, TTL: leaseTTL}})
	}
}

// end is the last on the healthy cluster. The connections stay open, so a watcher that is left has been forgotten.
func (s *side) end() {
	s.endStreams()
	time.Sleep(quietTime)
	left, err := s.admin.Get(s.ctx, "", clientv3.WithFromKey())
	s.must(err)
	leases, err := s.admin.Leases(s.ctx)
	s.must(err)
	var ids []clientv3.LeaseID
	for _, lease := range leases.Leases {
		ids = append(ids, lease.ID)
	}
	slices.Sort(ids)
	s.record(observation{subject: leftovers, text: fmt.Sprintf("%s; leases: %v; watchers: %g", textOf((*pb.RangeResponse)(left)), ids, s.watchers()-s.watchersBefore)})
}
