//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// While no member can be reached, ending a call helps nobody. It has to wait for as long as its deadline allows.

// Faults of the hosts network affect only child processes.
func init() { roles["outage"] = outageApp }

// outageApp takes a key of dialClients, a timeout and endpoints. It keeps starting calls until its standard
// input ends, and prints how many have failed. It has three clients, which a gateway spreads over the members.
func outageApp() {
	timeout, err := time.ParseDuration(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	var clients []*clientv3.Client
	for range 3 {
		cli, err := dialClients[os.Args[1]](clientv3.Config{Endpoints: os.Args[3:], Logger: zap.NewNop()})
		if err == nil {
			_, err = cli.Put(context.Background(), "key", "")
		}
		if err != nil {
			log.Fatal(err)
		}
		clients = append(clients, cli)
	}
	fmt.Println("all connected")
	var stopped atomic.Bool
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stopped.Store(true)
	}()
	var calls errgroup.Group
	var failed atomic.Int64
	ops, started := []clientv3.Op{clientv3.OpPut("key", ""), clientv3.OpGet("key")}, 0
	for ; !stopped.Load(); started++ {
		cli, op := clients[started%len(clients)], ops[started%len(ops)]
		calls.Go(func() error {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			_, err := cli.Do(ctx, op)
			if err != nil {
				failed.Add(1)
			}
			return err
		})
		time.Sleep(25 * time.Millisecond)
	}
	err = calls.Wait()
	fmt.Printf("%d of %d calls failed; the first error: %v\n", failed.Load(), started, err)
}

// outageFailsNoCall runs outageApp with each kind of client, and behind the gateway, across the outage.
func outageFailsNoCall(t *testing.T, c *cluster.Cluster, timeout time.Duration, outage func()) {
	gateway := gatewayStart(t, c, c.Endpoints())
	gateway.await("/health", " healthy", len(c.Members()))
	apps := map[string]*cluster.Process{}
	var inputs []io.Closer
	spawn := func(name, kind string, endpoints ...string) {
		cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "outage", append([]string{kind, timeout.String()}, endpoints...)...)
		must(t, err)
		input, err := cmd.StdinPipe()
		must(t, err)
		app, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "log"))
		must(t, err)
		t.Cleanup(app.Kill)
		apps[name], inputs = app, append(inputs, input)
	}
	for kind := range dialClients {
		spawn(kind, kind, c.Endpoints()...)
	}
	spawn("gateway", "official", gateway.address)
	for name, app := range apps {
		eventually(t, setupTimeout, name+" connects", func() bool { return strings.Contains(app.Output(), "all connected") })
	}

	time.Sleep(time.Second)
	outage()
	time.Sleep(time.Second)
	for _, input := range inputs {
		must(t, input.Close())
	}
	for name, app := range apps {
		<-app.Done
		lines := strings.Split(strings.TrimSpace(app.Output()), "\n")
		if t.Logf("%s: %s", name, lines[len(lines)-1]); !strings.Contains(app.Output(), "\n0 of ") {
			t.Errorf("%s: want no failed call; its log:\n%s", name, app.Output())
		}
	}
}

func TestOutageOfTheClientsNetworkFailsNoCall(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Network: hostsNetwork(t)})
	// The links change together, because a member that is lost before the others is rightly ejected.
	setAll := func(f cluster.Fault) {
		var links errgroup.Group
		for _, m := range c.Members() {
			links.Go(func() error { return c.SetClientFault(m, f) })
		}
		must(t, links.Wait())
	}
	outageFailsNoCall(t, c, 15*time.Second, func() {
		setAll(cluster.Fault{Drop: true})
		time.Sleep(3 * time.Second)
		setAll(cluster.Fault{})
	})
}

// The freeze outlasts the time in which the client leaves a dead connection.
func TestOutageOfTheOnlyMemberFailsNoCall(t *testing.T) {
	t.Parallel()
	// etcd itself fails a write that it holds for 5 s and two election timeouts, as when the freeze catches one.
	c := start(t, cluster.Config{Members: 1, ElectionTimeout: 15 * time.Second})
	etcd := c.Members()[0].Etcd()
	outageFailsNoCall(t, c, 30*time.Second, func() {
		must(t, etcd.Freeze())
		time.Sleep(16 * time.Second)
		must(t, etcd.Thaw())
	})
}
