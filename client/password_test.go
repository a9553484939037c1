package client_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/picker"
)

// endpointsWithPasswords reach the policy whole, unless clientv3 has dropped the password.
var endpointsWithPasswords = []string{
	"user:secret@m1:2379", "user:secret@m1", ":secret@m1:2379", "user:secret/secret@m1:2379", "user:secret@secret@m1:2379",
	"user:secret#secret@m1:2379", "user:secret://secret@m1:2379", "tcp://user:secret@m1:2379", "tcp://user:p@secret/secret@m1:2379",
	"http://user:secret@m1:2379", "http://user:secret@secret@m1:2379", "http://user:secret/secret@m1:2379",
	"http://user:secret#secret@m1:2379", "HTTP://user:secret secret@m1:2379",
}

// passwordTest has the options for a client whose every message is searched.
type passwordTest struct {
	*testing.T
	*network
	options []client.Option
}

func withEachEndpoint(t *testing.T, endpoints []string, test func(p passwordTest, endpoint string)) {
	for _, endpoint := range endpoints {
		t.Run(endpoint, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				dial := func(ctx context.Context, address string) (net.Conn, error) {
					conn, err := n.Dial(ctx, address)
					if err != nil {
						return nil, fmt.Errorf("dial %s: %w", address, err)
					}
					return conn, nil
				}
				logger := slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelDebug}))
				test(passwordTest{t, n, []client.Option{client.WithDialer(dial), client.WithLogger(logger)}}, endpoint)
			})
		})
	}
}

func (p passwordTest) connectTo(endpoints ...string) *clientv3.Client {
	cli, err := client.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()}, p.options...)
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { cli.Close() })
	return cli
}

// expectNoPassword searches all that a client reports, except for its log, which inNetwork searches.
func (p passwordTest) expectNoPassword(cli *clientv3.Client) {
	p.Helper()
	time.Sleep(time.Minute)
	ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
	defer cancel()
	registry := prometheus.NewRegistry()
	registry.MustRegister(picker.Metrics()...)
	metrics, _ := registry.Gather()
	_, callErr := cli.Get(ctx, "key")
	reports := fmt.Sprintf("%+v %+v %v %v %v", client.Health(cli), client.Warnings(cli), client.Ready(ctx, cli), callErr, metrics)
	if strings.Contains(reports, "secret") {
		p.Errorf("a report shows the password: %.400s", reports)
	}
}

func TestPasswordInAnEndpointOfNewIsNeverShown(t *testing.T) {
	// clientv3 fails to parse the first of these, and takes a part of the others' passwords for the host.
	misread := []string{"user:secret%secret@m1:2379", "http://user:p@secret/p@m1:2379", "http://user:p@secret#p@m1:2379"}
	withEachEndpoint(t, append(misread, endpointsWithPasswords...), func(p passwordTest, endpoint string) {
		p.expectNoPassword(p.connectTo(endpoint))
		cli := p.connectTo(endpoint, "m2:2379", "m3:2379")
		p.expectNoPassword(cli)
		if target := cli.ActiveConnection().Target(); strings.Contains(target, "secret") {
			p.Errorf("clientv3 would log the target %s", target)
		}
	})
}

func TestPasswordInAnEndpointOfSetEndpointsIsNeverShown(t *testing.T) {
	withEachEndpoint(t, endpointsWithPasswords, func(p passwordTest, endpoint string) {
		cli := p.connectTo("m2:2379")
		cli.SetEndpoints(endpoint)
		p.expectNoPassword(cli)
		cli.SetEndpoints(endpoint, "m2:2379", "m3:2379")
		p.expectNoPassword(cli)
	})
}

func TestURLWithAPasswordWorksAsWithTheOfficialClient(t *testing.T) {
	withEachEndpoint(t, []string{"http://user:secret@m1:2379"}, func(p passwordTest, endpoint string) {
		given := []string{endpoint}
		if _, err := p.connectTo(given...).Get(p.Context(), "key"); err != nil || given[0] != endpoint {
			p.Errorf("the read has returned %v, and the application's endpoints are %v", err, given)
		}
	})
}
