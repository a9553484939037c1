// The script ../kubernetes adds this file to the package that starts etcd for the storage tests.

package testserver

import (
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
)

func newClient(t testing.TB, cfg clientv3.Config) (k *kubernetes.Client, err error) {
	t.Cleanup(func() { // Upstream leaves its clients open.
		if k != nil {
			k.Close()
		}
	})
	switch name := os.Getenv("CLIENT"); name {
	case "official":
		return kubernetes.New(cfg)
	case "dialoptions":
		cfg.DialOptions = append(cfg.DialOptions, client.DialOptions()...)
		return kubernetes.New(cfg)
	case "new":
		cli, err := client.New(cfg)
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

// startMembers starts $MEMBERS members with the settings of cfg, and returns the one that the caller closes.
func startMembers(t testing.TB, cfg *embed.Config) (*embed.Etcd, error) {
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
