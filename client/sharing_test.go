package client

import (
	"context"
	"crypto/tls"
	"net"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/picker"
)

// routingTLS stands for TLS settings by which an ingress chooses the cluster.
type routingTLS struct {
	credentials.TransportCredentials
	cluster *fakemember.Cluster
}

func (r *routingTLS) ClientHandshake(ctx context.Context, name string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn.Close()
	conn, err := r.cluster.Dial(ctx, "unix:"+name)
	if err != nil {
		return nil, nil, err
	}
	return r.TransportCredentials.ClientHandshake(ctx, name, conn)
}

func dialIngress(context.Context, string) (net.Conn, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

func TestEqualAddressesOnDifferentPathsShareNoChecks(t *testing.T) {
	type options = []grpc.DialOption
	dialer := func(c *fakemember.Cluster) options { return options{grpc.WithContextDialer(picker.Dialer(c.Dial))} }
	security := func(c *fakemember.Cluster) options {
		return options{grpc.WithTransportCredentials(&routingTLS{insecure.NewCredentials(), c})}
	}
	reused, ingress, sameTLS := DialOptions(WithDialer(dialIngress)), options{grpc.WithContextDialer(picker.Dialer(dialIngress))}, &tls.Config{}
	for name, connect := range map[string]func(*fakemember.Cluster) (*clientv3.Client, error){
		"dialers": func(c *fakemember.Cluster) (*clientv3.Client, error) { return New(ownConfig(dialer(c))) },
		"dialers after reused options": func(c *fakemember.Cluster) (*clientv3.Client, error) {
			return clientv3.New(ownConfig(reused, dialer(c)))
		},
		"TLS with reused options": func(c *fakemember.Cluster) (*clientv3.Client, error) {
			return clientv3.New(ownConfig(reused, security(c)))
		},
		"TLS that an option replaces": func(c *fakemember.Cluster) (*clientv3.Client, error) {
			cfg := ownConfig(ingress, security(c))
			cfg.TLS = sameTLS
			return New(cfg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for i := range 2 {
					c := fakemember.New(ownEndpoints...)
					defer c.Close()
					c.Elect(c.Members[i])
					cli, err := connect(c)
					if err != nil {
						t.Fatal(err)
					}
					defer cli.Close()
					cli.ActiveConnection().Connect()
					time.Sleep(time.Second)
					if health := Health(cli); !health[i].Leads {
						t.Errorf("client %d does not report its own cluster: %+v", i, health)
					}
				}
			})
		})
	}
}
