package client

import (
	"encoding/json"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker"
)

// New creates a client as clientv3.New does, and adds quorum-aware failover to it. Call Close on the client when you
// are done: nothing else stops its quorum checks, not even the end of cfg.Context. If a call was in flight, or your
// dialer wraps its connections, a timer can run a goroutine for an instant after Close. So a leak check should look twice.
//
// A nil error does not show that the cluster is reachable or has a quorum. Call [Ready] to find that out.
//
// The settings and dial options in cfg keep their effect, with two things to note. If cfg.DialKeepAliveTime is zero,
// New turns HTTP/2 keepalive on, with a ping after 10 s and a default timeout of 2 minutes; a negative value keeps it
// off. A grpc.WithDefaultServiceConfig is ignored, as it is by clientv3.New.
//
// A "user:password@" in an endpoint does not log in, and New removes it. Use cfg.Username and cfg.Password.
func New(cfg clientv3.Config, opts ...Option) (*clientv3.Client, error) {
	cfg = withDefaultKeepAlive(cfg)
	cfg.Endpoints = withoutPasswords(cfg.Endpoints)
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

// DialOptions returns gRPC dial options that add failover to a client which other code creates, such as a framework.
// They consist of a load-balancing policy, interceptors and a shorter reconnection backoff. Put them last:
//
//	cfg.DialOptions = append(cfg.DialOptions, client.DialOptions()...)
//
// A grpc.WithDefaultServiceConfig after them turns failover off, with the warning [CausePolicyReplaced]. There is one
// exception to that order: if HTTPS_PROXY is set they include a dialer, so your own grpc.WithContextDialer must follow them.
//
// Prefer [New] where you can, because dial options cannot see the rest of the clientv3.Config. With them, the quorum
// checks begin at the first call and cannot use Config.Token, and HTTP/2 keepalive stays off unless you set
// Config.DialKeepAliveTime.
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
