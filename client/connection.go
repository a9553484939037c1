package client

import (
	"cmp"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/http/httpproxy"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
)

// The default HTTP/2 keepalive is a late backstop, because its timeout fails calls that could have waited
// for a frozen member. The picker leaves a dead connection much earlier, if a new one works. gRPC pings at
// most every 10 s; etcd allows a ping every 5 s, and only while a call is in flight.
const (
	keepAliveTime    = 10 * time.Second
	keepAliveTimeout = 2 * time.Minute
)

// withDefaultKeepAlive enables HTTP/2 keepalive unless the application has set its interval. It pings after keepAliveTime,
// and by default closes the connection after keepAliveTimeout.
func withDefaultKeepAlive(cfg clientv3.Config) clientv3.Config {
	if cfg.DialKeepAliveTime == 0 {
		cfg.DialKeepAliveTime = keepAliveTime
		cfg.DialKeepAliveTimeout = cmp.Or(cfg.DialKeepAliveTimeout, keepAliveTimeout)
		cfg.PermitWithoutStream = false // It had no effect without an interval, and etcd would reject such pings.
	}
	return cfg
}

// withoutPasswords keeps passwords from clientv3, which puts the first endpoint into its log and errors, and can take a part of
// a password for the host. The policy would see only that part, and could not recognize it.
func withoutPasswords(endpoints []string) []string {
	var cleaned []string
	for _, text := range endpoints {
		cleaned = append(cleaned, endpoint.WithoutPassword(text))
	}
	return cleaned
}

// connectionOptions say how to connect. They include a dialer only if one is needed, because it
// replaces any dialer among the options before them.
func (s *settings) connectionOptions() []grpc.DialOption {
	// gRPC's own proxy support would replace the address of every member with that of the proxy.
	options := []grpc.DialOption{grpc.WithConnectParams(prober.Reconnect), grpc.WithNoProxy()}
	switch {
	case s.dial != nil:
		return append(options, grpc.WithContextDialer(picker.Dialer(s.dial)))
	case httpproxy.FromEnvironment().HTTPSProxy != "":
		return append(options, grpc.WithContextDialer(picker.Dial))
	}
	return options
}
