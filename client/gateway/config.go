package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// minStallTolerance is the shortest stall that the prober can detect.
const minStallTolerance = 200 * time.Millisecond

// Prefer selects the member for a new relayed connection when several members are healthy. Connections are spread
// over the members that are equally preferred. It does not affect the calls that the gRPC mode forwards.
type Prefer string

// These are the values of [Config.Prefer].
const (
	// Any spreads connections over all healthy members.
	Any Prefer = "any"
	// First prefers the first endpoint, which can be the member on the gateway's own host, for example.
	First Prefer = "first"
	// Leader prefers the leader, so that no follower has to forward writes.
	Leader Prefer = "leader"
)

// Config configures [Run]. Set at least ListenAddr, and either Endpoints or DiscoverySRV. Errors and logs refer to
// a field by the corresponding flag of "quorumshim gateway", such as --listen-addr for ListenAddr.
type Config struct {
	// ListenAddr is the host:port that clients connect to. As with [net.Listen], an empty address means a free port on
	// all interfaces.
	ListenAddr string
	// MetricsListen is the host:port on which to serve /metrics and /health over HTTP. By default, they are not served.
	MetricsListen string
	// Endpoints lists the members, each as host:port or as a client URL. It can also be one DNS name or load balancer
	// that leads to all members. For members with TLS, also set [GRPCConfig.MemberTLS], or Credentials with Relay.
	Endpoints []string

	// DiscoverySRV is a DNS domain whose SRV records list the members. If it is set, Endpoints is ignored.
	DiscoverySRV string
	// DiscoverySRVName is an optional suffix of the service name in the SRV records, like etcd's --discovery-srv-name.
	DiscoverySRVName string
	// InsecureDiscovery also accepts the SRV records of members without TLS. By default, those records are ignored.
	InsecureDiscovery bool
	// Cluster makes the gateway use every member in etcd's member list, and allows it to connect to their advertised
	// client URLs. By default, it uses only the members that the endpoints lead to.
	Cluster bool
	// NoDiscovery turns off the default search for the members behind a shared DNS name or a load balancer. It cannot
	// be combined with Cluster, and does not affect DiscoverySRV.
	NoDiscovery bool

	// Credentials secures the quorum checks of the relay. The default is plain text. In gRPC mode, it replaces
	// [GRPCConfig.MemberTLS] for gRPC connections, but only with [GRPCConfig.LendCertificate].
	Credentials credentials.TransportCredentials
	// InspectCertificates, if set, reports on the certificates behind Credentials and GRPC. It is called at the start, and
	// then every second. It has to return when its context ends.
	InspectCertificates func(context.Context) CertificateReport
	// User is the etcd user for the gateway's own calls, such as Status and MemberList. Set it if etcd has
	// authentication enabled. It is never used for a client's calls. By default, the gateway does not log in.
	User string
	// Password is the password of User.
	Password string
	// PasswordSource is asked for the password before each login. If it is set, Password is not used.
	PasswordSource membership.PasswordSource

	// Prefer selects the member for a new relayed connection. The default is [Any].
	Prefer Prefer
	// RetryDelay is how long the relay prefers other members after it has failed to connect to one. The default is
	// zero, unlike that of the command's flag, which is one minute.
	RetryDelay time.Duration
	// DialTimeout is the relay's timeout for connecting to one member, excluding the DNS lookup. The default is 1 s.
	DialTimeout time.Duration
	// StallTolerance is how long a member may leave the gateway's quorum checks, which are small linearizable reads,
	// unanswered before it is ejected. The default is 400 ms, and the minimum is 200 ms. An ejection ends relayed
	// connections and can fail writes in flight. In gRPC mode, reads and watches leave after about 0.1 s at any tolerance.
	StallTolerance time.Duration
	// CheckInterval is how often a healthy member is checked while nothing is late. The default is two to four times a
	// second. A longer interval lowers the load on etcd, and delays by as much the failover of a silent stream or a relayed
	// connection. It has to be from 250 ms to 2 s.
	CheckInterval time.Duration
	// MaxConnections limits the number of client connections. Any further connection is closed immediately. The default
	// is as many as the process's file descriptor limit allows.
	MaxConnections int

	// GRPC configures the gRPC mode, in which the gateway forwards each call. Nil is the same as its zero value.
	GRPC *GRPCConfig
	// Relay makes the gateway a TCP relay instead, like --grpc=false. GRPC then has to be nil.
	Relay bool

	// WaitForDNS keeps the gateway running if no endpoint resolves at startup, or if DiscoverySRV has no usable record.
	// It accepts clients meanwhile, and repeats the lookup every 2 s. By default, [Run] returns an error.
	WaitForDNS bool
	// Pprof, if set, serves the paths under /debug/pprof/ at MetricsListen, which is then required (--enable-pprof).
	Pprof http.Handler
}

// GRPCConfig configures the gRPC mode. The zero value serves plain text, for members that speak plain text.
//
// In this mode, calls reach etcd over the gateway's own connections. [Run] returns an error if clients would thereby get
// past etcd's TLS or act with the gateway's certificate, unless AllowPlainText or LendCertificate asks for that. With
// either, the gateway refuses the requests of web pages.
type GRPCConfig struct {
	// ServerTLS is the configuration with which the gateway terminates its clients' TLS. If it is nil, the gateway
	// serves plain text, and refuses a client that speaks TLS.
	ServerTLS *tls.Config
	// MemberTLS returns the TLS configuration for the connections to the members, and is called for each new one. If it
	// is nil, those use plain text.
	MemberTLS func() (*tls.Config, error)
	// AllowPlainText lets the gateway run without ServerTLS although the members speak TLS.
	AllowPlainText bool
	// LendCertificate lets the gateway present a client certificate to the members. Every client of the gateway gains the
	// permissions of that certificate. The gateway then has to listen on loopback, unless the field ClientAuth of ServerTLS
	// requires verified client certificates.
	LendCertificate bool
	// AdvertiseClientURL replaces every member's client URLs in MemberList responses, which keeps clients that follow
	// the member list on the gateway. The value "auto" stands for the URL of the listener, which must then be bound to
	// one IP address. Several URLs, separated by commas, let those clients fail over between gateways. By default, the
	// member list is not changed.
	//
	// Set it only for such clients. A tool that visits each listed URL then reaches the gateway every time, so
	// "etcdctl endpoint health --cluster" misses a dead member, and "etcdctl defrag --cluster" fails.
	AdvertiseClientURL string
	// MaxRequestBytes is the size of the largest request that the gateway accepts. The default is 16 MiB.
	MaxRequestBytes int
}

func (c *GRPCConfig) validate() error {
	if c.MaxRequestBytes < 0 || c.MaxRequestBytes > math.MaxInt32 {
		return fmt.Errorf("--max-request-bytes %d: want a positive number below 2 GiB, such as etcd's own", c.MaxRequestBytes)
	}
	return c.validateAdvertisedURLs()
}

func (c Config) validate() error {
	switch {
	case !slices.Contains([]Prefer{"", Any, First, Leader}, c.Prefer):
		return fmt.Errorf("--prefer %s: want any, first or leader", c.Prefer)
	case c.Relay && c.GRPC != nil:
		return errors.New("Config.Relay and Config.GRPC contradict each other: set one of them")
	case c.Cluster && c.NoDiscovery:
		return errors.New("--cluster and --no-discovery contradict each other: give one of them")
	case c.StallTolerance != 0 && c.StallTolerance < minStallTolerance:
		return fmt.Errorf("--stall-tolerance %v: want at least %v", c.StallTolerance, minStallTolerance)
	case c.Pprof != nil && c.MetricsListen == "":
		return errors.New("--enable-pprof needs --metrics-listen, where the profiles are served: give a host:port")
	case c.DialTimeout < 0:
		return fmt.Errorf("--dial-timeout %v: want a positive duration, such as 2s", c.DialTimeout)
	}
	if err := prober.ValidateCheckInterval(c.CheckInterval); err != nil {
		return fmt.Errorf("--check-interval %w", err)
	}
	return c.withDefaults().GRPC.validate()
}

// withDefaults returns a configuration whose field GRPC is set, even for the relay.
func (c Config) withDefaults() Config {
	c.GRPC = cmp.Or(c.GRPC, &GRPCConfig{})
	c.StallTolerance = cmp.Or(c.StallTolerance, prober.DefaultStallTolerance)
	return c
}

func (c Config) source() seeds.Source {
	return seeds.Source{Endpoints: c.Endpoints, SRVDomain: c.DiscoverySRV, SRVName: c.DiscoverySRVName, AllowsPlainText: c.InsecureDiscovery}
}

func (c Config) discoveryMode() discovery.Mode {
	switch {
	case c.Cluster:
		return discovery.Always
	case c.NoDiscovery:
		return discovery.Off
	}
	return discovery.Auto
}

func (c Config) forRelay(dial func(context.Context, string) (net.Conn, error), onLimit func()) relay.Config {
	return relay.Config{
		Prefer: relay.Prefer(c.Prefer), RetryDelay: c.RetryDelay, DialTimeout: c.DialTimeout, StallTolerance: c.StallTolerance,
		MaxConnections: c.MaxConnections, OnLimit: onLimit,
		Dial: dial, Credentials: c.Credentials, MemberTLS: c.GRPC.memberTLS(),
	}
}
