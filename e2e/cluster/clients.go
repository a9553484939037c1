package cluster

import (
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// loginTimeout bounds the login in clientv3.New, which would otherwise wait for ever.
const loginTimeout = 20 * time.Second

// ClientConfig returns the client configuration for an application on [ClientHost]. It has the endpoints of the
// topology and, if the cluster requires them, the default certificate and the credentials of [AppUser]. All returned
// values share one TLS configuration.
func (c *Cluster) ClientConfig() clientv3.Config {
	cfg := clientv3.Config{Endpoints: c.Endpoints(), TLS: c.tls, Logger: zap.NewNop(), DialOptions: dialOptionsAt(c.cfg.Network, ClientHost)}
	if c.cfg.Auth {
		cfg.Username, cfg.Password, cfg.DialTimeout = AppUser, AppPassword, loginTimeout
	}
	return cfg
}

// AdminConfig returns the configuration of a client that bypasses all network faults. With [Config.Auth], it logs in as
// [RootUser].
func (c *Cluster) AdminConfig() clientv3.Config {
	cfg := c.directConfig(c.members...)
	if c.cfg.Auth {
		cfg.Username, cfg.Password, cfg.DialTimeout = RootUser, RootPassword, loginTimeout
	}
	return cfg
}

// directConfig configures a client without a login that bypasses all network faults.
func (c *Cluster) directConfig(members ...*Member) clientv3.Config {
	cfg := clientv3.Config{TLS: c.tls, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{
		grpc.WithNoProxy(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: quickly, MinConnectTimeout: time.Second}),
	}}
	for _, m := range members {
		cfg.Endpoints = append(cfg.Endpoints, m.listen)
	}
	return cfg
}

// ClientFlags returns the credentials of [Cluster.ClientConfig] as flags of quorumshim and etcdctl.
func (c *Cluster) ClientFlags() []string {
	var flags []string
	if c.cfg.TLS {
		flags = append(flags, "--cacert", c.certs.CA, "--cert", c.certs.Cert, "--key", c.certs.Key)
	}
	if c.cfg.Auth {
		flags = append(flags, "--user", AppUser+":"+AppPassword)
	}
	return flags
}

// URL adds the cluster's scheme to a host:port.
func (c *Cluster) URL(address string) string {
	if c.cfg.TLS {
		return "https://" + address
	}
	return "http://" + address
}
