package client

import (
	"encoding/json"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker"
)

// New returns the official client with quorum-aware failover. Its Close also ends the checks of members.
//
// The settings and dial options in cfg keep their effect. HTTP/2 keepalive is on unless
// cfg.DialKeepAliveTime is negative. A default service config is ignored, as clientv3.New ignores it.
func New(cfg clientv3.Config, opts ...Option) (*clientv3.Client, error) {
	cfg = withDefaultKeepAlive(cfg)
	options, policy := dialOptions(append([]Option{withCredentials(cfg)}, opts...))
	// gRPC would disconnect a client that only asks for its health, as that is no call.
	defaults := []grpc.DialOption{grpc.WithContextDialer(picker.Dial), grpc.WithIdleTimeout(0)}
	// Of two dial options of the same kind, the later one wins.
	cfg.DialOptions = slices.Concat(defaults, options, cfg.DialOptions, policy, picker.LastOptions())
	cli, err := clientv3.New(cfg)
	if err != nil {
		return nil, err
	}
	cli.ActiveConnection().Connect()
	return cli, nil
}

// DialOptions are for code that calls clientv3.New itself: append them to clientv3.Config.DialOptions.
// They bring a load-balancing policy, interceptors and a faster reconnection backoff.
//
// A grpc.WithDefaultServiceConfig after them replaces the policy, which [Warnings] reports. A
// grpc.WithContextDialer works before or after them; while HTTPS_PROXY is set, it must come after them.
// They do not enable HTTP/2 keepalive, which would override Config.DialKeepAliveTime.
func DialOptions(opts ...Option) []grpc.DialOption {
	options, policy := dialOptions(opts)
	return slices.Concat(options, policy)
}

// dialOptions returns the options that the application may override, and those that select the policy.
func dialOptions(opts []Option) (options, policy []grpc.DialOption) {
	var s settings
	for _, o := range opts {
		o(&s)
	}
	options = append(s.Bind(s.logger, s.token),
		grpc.WithChainUnaryInterceptor(picker.Unary),
		grpc.WithChainStreamInterceptor(picker.Stream()),
	)
	serviceConfig, err := json.Marshal(map[string]any{"loadBalancingConfig": []any{map[string]any{picker.Name: s.Config}}})
	if err != nil {
		panic(err) // The configuration holds only plain values.
	}
	return append(options, s.connectionOptions()...), []grpc.DialOption{
		grpc.WithDisableServiceConfig(), // clientv3's resolver would select round robin.
		grpc.WithDefaultServiceConfig(string(serviceConfig)),
	}
}
