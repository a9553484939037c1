package client

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestApplicationsKeepAliveWins(t *testing.T) {
	type keepAlive struct {
		interval, timeout time.Duration
		withoutStream     bool
	}
	for given, want := range map[keepAlive]keepAlive{
		{}:                     {10 * time.Second, 2 * time.Minute, false},
		{0, time.Second, true}: {10 * time.Second, time.Second, false},
		{time.Minute, 0, true}: {time.Minute, 0, true},
		{-1, 0, false}:         {-1, 0, false},
	} {
		cfg := withDefaultKeepAlive(clientv3.Config{DialKeepAliveTime: given.interval, DialKeepAliveTimeout: given.timeout, PermitWithoutStream: given.withoutStream})
		if got := (keepAlive{cfg.DialKeepAliveTime, cfg.DialKeepAliveTimeout, cfg.PermitWithoutStream}); got != want {
			t.Errorf("%v became %v, want %v", given, got, want)
		}
	}
}

// ownEndpoints are socket paths, so a client that ignores the test's dialer reaches nothing.
var ownEndpoints = []string{"unix:a.sock", "unix:b.sock", "unix:c.sock"}

func ownConfig(options ...[]grpc.DialOption) clientv3.Config {
	return clientv3.Config{Endpoints: ownEndpoints, Logger: zap.NewNop(), DialOptions: slices.Concat(options...)}
}

// failedGets returns how many of 30 Gets fail while a follower has no quorum.
//
// It cancels a Get instead of setting a deadline. gRPC would pass that on to the member, where it expires at the same
// instant of virtual time. If the member is first, clientv3 repeats the Get, which shifts the turns of round robin.
func failedGets(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) (failed int) {
	cli.ActiveConnection().Connect()
	time.Sleep(2 * time.Second)
	c.Set(func() { c.Members[1].Lost = true })
	for range 30 {
		ctx, cancel := context.WithCancel(t.Context())
		timeout := time.AfterFunc(time.Second, cancel)
		if _, err := cli.Get(ctx, "key", clientv3.WithPrefix()); err != nil {
			failed++
		}
		timeout.Stop()
		cancel()
	}
	return failed
}

func TestProtectionSurvivesTheApplicationsDialOptions(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "")
	t.Setenv("https_proxy", "")
	type options = []grpc.DialOption
	service := options{grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"round_robin"}`)}
	for name, connect := range map[string]func(dialer options) (*clientv3.Client, error){
		"New": func(dialer options) (*clientv3.Client, error) { return New(ownConfig(dialer, service)) },
		"ours last": func(dialer options) (*clientv3.Client, error) {
			return clientv3.New(ownConfig(dialer, service, DialOptions()))
		},
		"dialer last": func(dialer options) (*clientv3.Client, error) { return clientv3.New(ownConfig(DialOptions(), dialer)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// Both clusters have the same addresses, so their clients must not share checks.
				for i := range 2 {
					c := fakemember.New(ownEndpoints...)
					defer c.Close()
					cli, err := connect(options{grpc.WithContextDialer(c.Dial)})
					if err != nil {
						t.Fatal(err)
					}
					defer cli.Close()
					if failed := failedGets(t, c, cli); failed > 0 {
						t.Errorf("cluster %d: %d of 30 Gets failed", i, failed)
					}
					c.Set(func() { c.Members[1].Lost = false })
				}
			})
		})
	}
}

func TestServiceConfigAfterDialOptionsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New(ownEndpoints...)
		defer c.Close()
		service := []grpc.DialOption{grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"round_robin"}`)}
		cli, err := clientv3.New(ownConfig(DialOptions(WithDialer(c.Dial)), service))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		if failed := failedGets(t, c, cli); failed != 10 {
			t.Errorf("%d of 30 Gets failed, want 10 as with the official client", failed)
		}
		if warnings := Warnings(cli); len(warnings) != 1 || !strings.Contains(warnings[0].Remedy, "after grpc.WithDefaultServiceConfig") {
			t.Errorf("got the warnings %v, want the order of the options", warnings)
		}
	})
}

func TestSocketPathThatIsNotUTF8IsEjected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := ownConfig()
		cfg.Endpoints = []string{"unix:a.sock", "unix:\xff.sock"}
		c := fakemember.New(cfg.Endpoints...)
		defer c.Close()
		c.Members[1].Lost = true
		cli, err := New(cfg, WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		time.Sleep(2 * time.Second)
		if m := Health(cli)[1]; m.State != "unhealthy" {
			t.Errorf("%+v, want it unhealthy", m)
		}
	})
}

func TestChangedTLSConfigurationHasAnotherIdentity(t *testing.T) {
	cfg := clientv3.Config{TLS: &tls.Config{}}
	for _, change := range []func(){
		func() { cfg.TLS.ServerName = "other" },
		func() { cfg.TLS.Certificates = []tls.Certificate{{Certificate: [][]byte{{1}}}} },
	} {
		first, second := tlsIdentity(cfg), tlsIdentity(cfg)
		if change(); first != second || second == tlsIdentity(cfg) {
			t.Errorf("identities %s and %s before a change, and %s after it", first, second, tlsIdentity(cfg))
		}
	}
}
