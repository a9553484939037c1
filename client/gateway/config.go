package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/client/gateway/internal/relay"
	"github.com/quorumwise/quorumwise/client/gateway/internal/seeds"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// minStallTolerance is the shortest stall that the prober can detect.
const minStallTolerance = 200 * time.Millisecond

// Prefer says where new connections go while several members are healthy. Among members that are
// equally preferred, connections are spread.
type Prefer string

// What can be preferred.
const (
	Any    Prefer = "any"
	First  Prefer = "first"  // of the endpoints: the member on the gateway's own host, for instance
	Leader Prefer = "leader" // so that no write is forwarded
)

// Config says what [Run] relays. Fields are named after the command's flags, which errors name.
type Config struct {
	ListenAddr    string   // host:port
	MetricsListen string   // host:port for /metrics and /health; "": none
	Endpoints     []string // host:port or client URLs of members, or one name that stands for all of them

	DiscoverySRV      string // DNS domain whose SRV records name the members, instead of Endpoints
	DiscoverySRVName  string // suffix of the service's name there
	InsecureDiscovery bool   // also members without TLS
	Cluster           bool   // also the members that the cluster lists
	NoDiscovery       bool   // do not look for the members behind a shared name or a load balancer

	// These are for the gateway's own calls. Clients authenticate to etcd themselves.
	Credentials    credentials.TransportCredentials // nil: plain text
	User, Password string

	Prefer         Prefer        // "": Any
	RetryDelay     time.Duration // how long a member that could not be dialled comes last
	DialTimeout    time.Duration // for one member, without the name lookup; 0: one second
	StallTolerance time.Duration // how long a member may stall before it is ejected; 0: 400 ms
	MaxConnections int           // further clients are refused; 0: as many as the descriptor limit allows

	// GRPC, unless it is nil, has the calls of gRPC and JSON forwarded one by one. The rest is still relayed.
	GRPC *GRPCConfig
}

// GRPCConfig is for the gRPC mode. The gateway then ends the clients' TLS, and their calls reach etcd
// with [Config.Credentials]. They thereby get whatever a client certificate in those allows.
type GRPCConfig struct {
	ServerTLS *tls.Config // for clients; nil: plain text
	// MemberTLS returns the settings of Config.Credentials, for requests in HTTP. It is nil for plain text.
	MemberTLS          func() (*tls.Config, error)
	LoopbackOnly       bool   // it is an error to listen where other hosts can connect
	AdvertiseClientURL string // replaces the members' client URLs in the member list; "auto": the listener's URL; "": none
	MaxRequestBytes    int    // 0: 16 MiB
}

func (c *GRPCConfig) validate() error {
	if c == nil {
		return nil
	}
	if c.MaxRequestBytes < 0 || c.MaxRequestBytes > math.MaxInt32 {
		return fmt.Errorf("--max-request-bytes %d: want a positive number below 2 GiB, such as etcd's own", c.MaxRequestBytes)
	}
	return c.validateAdvertisedURL()
}

// validateListener looks at the socket, which may come from systemd instead of --listen-addr.
func (c *GRPCConfig) validateListener(address net.Addr) error {
	if tcp, ok := address.(*net.TCPAddr); ok && c != nil && c.LoopbackOnly && !tcp.IP.IsLoopback() {
		return fmt.Errorf("--lend-certificate would lend it to everybody who reaches %v: listen on loopback, or require client certificates with --trusted-ca-file", address)
	}
	return nil
}

func (c Config) validate() error {
	switch {
	case !slices.Contains([]Prefer{"", Any, First, Leader}, c.Prefer):
		return fmt.Errorf("--prefer %s: want any, first or leader", c.Prefer)
	case c.Cluster && c.NoDiscovery:
		return errors.New("--cluster and --no-discovery contradict each other: give one of them")
	case c.StallTolerance != 0 && c.StallTolerance < minStallTolerance:
		return fmt.Errorf("--stall-tolerance %v: want at least %v", c.StallTolerance, minStallTolerance)
	case c.DialTimeout < 0:
		return fmt.Errorf("--dial-timeout %v: want a positive duration, such as 2s", c.DialTimeout)
	}
	return c.GRPC.validate()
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
	r := relay.Config{
		Prefer: relay.Prefer(c.Prefer), RetryDelay: c.RetryDelay, DialTimeout: c.DialTimeout, StallTolerance: c.StallTolerance,
		MaxConnections: c.MaxConnections, OnLimit: onLimit, Dial: dial, Credentials: c.Credentials,
	}
	if c.GRPC != nil {
		r.MemberTLS = c.GRPC.MemberTLS
	}
	return r
}
