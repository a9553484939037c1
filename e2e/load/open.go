package load

import (
	"crypto/tls"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// open makes the client, as an application would.
func (a *app) open() (*clientv3.Client, error) {
	cfg := clientv3.Config{Endpoints: a.Endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{a.out.option()}}
	cfg.DialOptions = append(cfg.DialOptions, a.Profile.interceptors()...)
	cfg.MaxCallRecvMsgSize, cfg.Context = a.Profile.MaxReceive, a.life
	if a.Certs != (cluster.Certs{}) {
		var err error
		if cfg.TLS, err = reloadingTLS(a.Certs); err != nil {
			return nil, err
		}
	}
	if a.Auth {
		cfg.Username, cfg.Password = cluster.AppUser, cluster.AppPassword
		cfg.DialTimeout = 2 * callTimeout // bounds the first login
	}
	opts := []client.Option{client.WithCheckInterval(a.Profile.CheckInterval)}
	if a.Shared == "" || a.NameShims {
		opts = append(opts, client.WithShims(a.Shims))
	}
	if a.Shared != "" {
		cfg.Endpoints = []string{a.Shared}
	}
	if a.Gateway != "" {
		cfg.Endpoints = []string{a.Gateway}
	}
	if a.dial != nil {
		opts = append(opts, client.WithDialer(a.dial))
	}
	if a.log != nil {
		opts = append(opts, client.WithLogger(a.log))
	}
	if a.Client == Official {
		if a.dial != nil {
			cfg.DialOptions = append(cfg.DialOptions, grpc.WithContextDialer(a.dial))
		}
		return clientv3.New(cfg)
	}
	if a.Profile.DialOptions {
		cfg.DialOptions = append(cfg.DialOptions, client.DialOptions(opts...)...)
		return clientv3.New(cfg)
	}
	return client.New(cfg, opts...)
}

// maybe reports whether a failed write may have happened. The errors of the gateway's gRPC mode must be
// as truthful as those of our client.
func (a *app) maybe(err error) bool {
	return a.Client == Official && !a.GRPC || client.OutcomeUnknown(err)
}

// reloadingTLS reads the client's certificate for each connection, as etcd's own TLS settings do.
func reloadingTLS(files cluster.Certs) (*tls.Config, error) {
	config, err := files.Config()
	if err != nil {
		return nil, err
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
		return &pair, err
	}
	return config, nil
}
