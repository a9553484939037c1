package client

import (
	"encoding/json"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober"
)

// New makes the official client, with [DialOptions] before those of cfg. Its Close ends the checks of members too.
func New(cfg clientv3.Config, opts ...Option) (*clientv3.Client, error) {
	opts = append([]Option{withCredentials(cfg)}, opts...)
	cfg.DialOptions = append(DialOptions(opts...), cfg.DialOptions...)
	cli, err := clientv3.New(cfg)
	if err != nil {
		return nil, err
	}
	cli.ActiveConnection().Connect()
	return cli, nil
}

// DialOptions are for code that calls clientv3.New itself: add them to clientv3.Config.DialOptions.
// They bring a dialer, a load-balancing policy and two interceptors. A dialer of your own goes into
// [WithDialer].
func DialOptions(opts ...Option) []grpc.DialOption {
	s := settings{dial: picker.Dial}
	for _, o := range opts {
		o(&s)
	}
	bound := s.Bind(s.logger, s.token)
	policy, err := json.Marshal(map[string]any{"loadBalancingConfig": []any{map[string]any{picker.Name: s.Config}}})
	if err != nil {
		panic(err) // nothing but strings
	}
	return append(bound,
		grpc.WithContextDialer(picker.Dialer(s.dial)),
		grpc.WithDisableServiceConfig(), // clientv3's resolver brings one
		grpc.WithDefaultServiceConfig(string(policy)),
		grpc.WithChainUnaryInterceptor(picker.Unary),
		grpc.WithChainStreamInterceptor(picker.Stream()),
		grpc.WithConnectParams(prober.Reconnect),
	)
}
