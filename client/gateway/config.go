package gateway

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"
)

// minStallTolerance is the shortest stall that the prober can detect.
const minStallTolerance = 200 * time.Millisecond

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
	return nil
}
