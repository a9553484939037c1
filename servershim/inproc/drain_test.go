//go:build acceptance

package inproc

import (
	"context"
	"crypto/tls"
	"net/url"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim"
)

// With TLS, etcd serves gRPC through net/http, which reports the addresses of a connection in another way.
func TestOwnUserMayDrainByDefault(t *testing.T) {
	for scheme, creds := range map[string]credentials.TransportCredentials{
		"http":  insecure.NewCredentials(),
		"https": credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}), // etcd signs its own certificate.
	} {
		t.Run(scheme, func(t *testing.T) {
			cfg := embed.NewConfig()
			cfg.Dir = t.TempDir()
			cfg.LogLevel = "panic"
			cfg.ClientAutoTLS = scheme == "https"
			cfg.ListenClientUrls = []url.URL{{Scheme: scheme, Host: "127.0.0.1:0"}}
			cfg.ListenPeerUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
			etcd, err := StartEtcd(cfg, servershim.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer etcd.Close()
			conn, err := grpc.NewClient(etcd.Clients[0].Addr().String(), grpc.WithTransportCredentials(creds))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			ctx, confirmed := context.WithCancel(t.Context())
			defer confirmed()
			if err := healthsvc.HoldDrain(ctx, conn, confirmed); err != nil {
				t.Error(err)
			}
		})
	}
}
