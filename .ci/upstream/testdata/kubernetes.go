// The script ../kubernetes adds this file to the package that starts etcd for the storage tests.

package testserver

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/client/gateway"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
)

func newClient(t T, cfg clientv3.Config) (k *kubernetes.Client, err error) {
	defer func() {
		if k != nil {
			t.Cleanup(func() { k.Close() }) // Upstream leaves its clients open. This one ends before its gateway.
		}
	}()
	switch name := os.Getenv("CLIENT"); name {
	case "official":
		return kubernetes.New(cfg)
	case "gateway":
		address, err := startGateway(t, cfg.Endpoints)
		if err != nil {
			return nil, err
		}
		cfg.Endpoints = []string{"http://" + address} // Without the scheme, the empty cfg.TLS would turn TLS on.
		return kubernetes.New(cfg)
	case "dialoptions":
		cfg.DialOptions = append(cfg.DialOptions, client.DialOptions(client.WithLogger(slog.Default()))...)
		return kubernetes.New(cfg)
	case "new":
		cli, err := client.New(cfg, client.WithLogger(slog.Default()))
		if err != nil {
			return nil, err
		}
		k = &kubernetes.Client{Client: cli}
		k.Kubernetes = k
		return k, nil
	default:
		return nil, fmt.Errorf("unknown CLIENT %q", name)
	}
}

// startGateway runs the gateway's gRPC mode until the test ends, and returns its address once it listens.
func startGateway(t T, endpoints []string) (string, error) {
	ports, err := getAvailablePorts(1)
	if err != nil {
		return "", err
	}
	address := fmt.Sprint("127.0.0.1:", ports[0])
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- gateway.Run(ctx, gateway.Config{ListenAddr: address, Endpoints: endpoints, GRPC: &gateway.GRPCConfig{}})
	}()
	for {
		select {
		case err := <-ended:
			cancel()
			return "", fmt.Errorf("the gateway ended: %w", err)
		case <-time.After(10 * time.Millisecond):
		}
		if conn, err := net.Dial("tcp", address); err == nil {
			t.Cleanup(func() {
				cancel()
				if err := <-ended; err != nil {
					t.Errorf("the gateway failed: %v", err)
				}
			})
			return address, conn.Close()
		}
	}
}

// startMembers starts $MEMBERS members with the settings of cfg, and returns the one that the caller closes.
func startMembers(t T, cfg *embed.Config) (*embed.Etcd, error) {
	n, err := strconv.Atoi(os.Getenv("MEMBERS"))
	if err != nil {
		return nil, err
	}
	if n == 1 {
		return embed.StartEtcd(cfg)
	}
	ports, err := getAvailablePorts(2 * n)
	if err != nil {
		return nil, err
	}
	at := func(port int) []url.URL { return []url.URL{{Scheme: "http", Host: fmt.Sprint("127.0.0.1:", port)}} }
	var peers []string
	for i := range n {
		peers = append(peers, fmt.Sprintf("m%d=%s", i, &at(ports[n+i])[0]))
	}
	var e *embed.Etcd
	for i := range n {
		if e != nil {
			t.Cleanup(e.Close)
		}
		c := *cfg
		c.Name, c.Dir, c.InitialCluster = fmt.Sprint("m", i), t.TempDir(), strings.Join(peers, ",")
		c.ListenClientUrls, c.AdvertiseClientUrls = at(ports[i]), at(ports[i])
		c.ListenPeerUrls, c.AdvertisePeerUrls = at(ports[n+i]), at(ports[n+i])
		c.TickMs, c.ElectionMs = 20, 2000
		if i == 0 {
			c.ElectionMs = 400 // It wins the election, and is closed last.
		}
		if e, err = embed.StartEtcd(&c); err != nil {
			return nil, err
		}
	}
	for end := time.Now().Add(time.Minute); len(e.Server.Cluster().ClientURLs()) < n || e.Server.ClusterVersion() == nil; {
		if time.Now().After(end) {
			e.Close()
			return nil, fmt.Errorf("the cluster did not form")
		}
		time.Sleep(10 * time.Millisecond)
	}
	return e, nil
}
