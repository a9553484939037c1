package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/pickfirst"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/serviceconfig"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/picker"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// The picker tries its assumptions about clientv3 once per process, on a client with a policy of its own. These tests
// replace that policy in a new process, which has the effect of a changed clientv3 without building one.

const (
	policyOfCheck = "quorumwise-check"
	// childVariable is set in the process that runs a single test.
	childVariable = "QUORUMWISE_TEST_CHILD"
)

// replacedPolicy is another policy under the name of the check's.
type replacedPolicy struct {
	balancer.Builder
	balancer.ConfigParser
}

func (replacedPolicy) Name() string { return policyOfCheck }

// withCheckOn runs the test in a process whose check gets the policy.
func withCheckOn(t *testing.T, policy balancer.Builder, test func(*testing.T, *network)) {
	if os.Getenv(childVariable) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=30s")
		child.Env = append(os.Environ(), childVariable+"=1", "GORACE=atexit_sleep_ms=0")
		if output, err := child.CombinedOutput(); err != nil || !strings.Contains(string(output), "--- PASS: "+t.Name()) {
			t.Fatalf("the test has not passed in its own process (%v):\n%s", err, output)
		}
		return
	}
	if balancer.Get(policyOfCheck) == nil {
		t.Fatalf("there is no policy %q: use the name that package compat registers", policyOfCheck)
	}
	balancer.Register(replacedPolicy{policy, policy.(balancer.ConfigParser)})
	inNetwork(t, test)
}

// The check never hears of its Dial, as if clientv3 made that channel on another goroutine.
func TestClientv3WithAnotherDialTurnsDiscoveryOff(t *testing.T) {
	withCheckOn(t, balancer.Get(pickfirst.Name), func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{})
		time.Sleep(10 * time.Second)
		expectAnswers(t, cli, put)
		if members, direct := client.Health(cli), n.Dials("")-n.Dials(service); len(members) != 1 || direct > 0 {
			t.Errorf("got %+v after %d connections to members, want only the shared endpoint", members, direct)
		}
		const consequence = "members behind a shared endpoint are not discovered"
		expectWarnings(t, cli, "clientv3_changed", discovery.CauseSingleEndpoint)
		if w := client.Warnings(cli); len(w) == 0 || !strings.HasSuffix(w[0].Detail, consequence) {
			t.Errorf("got %+v, want to read that %s", w, consequence)
		}
		if logged := n.logged("cause=clientv3_changed"); logged != 1 {
			t.Errorf("the warning was logged %d times, want once", logged)
		}
	})
}

// A proxy does not use clientv3. A channel that has the policy from a service config alone may be one of clientv3.
func TestClientv3WithAnotherDialAffectsAllButAProxy(t *testing.T) {
	withCheckOn(t, balancer.Get(pickfirst.Name), func(t *testing.T, n *network) {
		var ofProxy picker.Config
		options := ofProxy.BindProxy(n.logger, "", "")
		proxy, unbound := n.openChannel(t, ofProxy, options...), n.openChannel(t, picker.Config{})
		time.Sleep(10 * time.Second)
		if s := picker.Snapshot(t.Context(), proxy); len(s.Members) != 3 || len(s.Warnings) > 0 {
			t.Errorf("the proxy has %+v, want three members and no warning", s)
		}
		if s := picker.Snapshot(t.Context(), unbound); len(s.Members) != 1 {
			t.Errorf("the other channel has %+v, want only the shared endpoint", s.Members)
		}
	})
}

// refusingPolicy accepts no config, so no channel can have it.
type refusingPolicy struct{ balancer.Builder }

func (refusingPolicy) ParseConfig(json.RawMessage) (serviceconfig.LoadBalancingConfig, error) {
	return nil, errors.ErrUnsupported
}

// watcherContext looks like that of a clientv3.Watcher. A real one waits for a global channel, which stops a bubble's clock.
type watcherContext struct{ context.Context }

func (watcherContext) Deadline() (time.Time, bool) { return time.Unix(0, 0), false }

// The check cannot make its client, so it sees no login before a stream.
func TestClientv3ThatCannotBeCheckedKeepsItsWatchesInPlace(t *testing.T) {
	withCheckOn(t, refusingPolicy{balancer.Get(pickfirst.Name)}, func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{Endpoints: []string{"m1:2379", "m2:2379", "m3:2379"}})
		time.Sleep(2 * time.Second)
		stream, err := pb.NewWatchClient(cli.ActiveConnection()).Watch(watcherContext{t.Context()})
		if err != nil {
			t.Fatal(err)
		}
		createWatch := func() (member uint64) {
			_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("key")}}})
			created, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			return created.Header.MemberId
		}
		before := createWatch()
		n.Elect(n.Members[before%3])
		n.Set(func() { n.Members[before-1].CutOff = true })
		time.Sleep(10 * time.Second)
		if after := createWatch(); after != before {
			t.Errorf("the stream has moved from member %d to %d", before, after)
		}
	})
}

// The check's own client then has our policy, which asks for the result of the check.
func TestClientv3ThatGivesOurPolicyToEveryClientWorks(t *testing.T) {
	withCheckOn(t, balancer.Get(picker.Name), func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{})
		time.Sleep(10 * time.Second)
		expectAnswers(t, cli, localGet, 1, 2, 3)
		expectWarnings(t, cli)
	})
}

// openChannel returns a channel to the service address that has the policy, but is not of clientv3.
func (n *network) openChannel(t *testing.T, config picker.Config, options ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	encoded, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient("passthrough:///"+service, append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(n.dial),
		grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"loadBalancingConfig": [{%q: %s}]}`, picker.Name, encoded)))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.Connect()
	return conn
}
