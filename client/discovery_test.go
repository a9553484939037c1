package client_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// These tests cover discovery as the client library uses it.

func (n *network) options(more ...client.Option) []client.Option {
	return append(more, client.WithDialer(n.dial), client.WithLogger(n.logger))
}

// connect returns a client of the service address unless cfg has endpoints. If cfg has dial options,
// they are all that it gets of the library.
func (n *network) connect(t *testing.T, cfg clientv3.Config, opts ...client.Option) *clientv3.Client {
	t.Helper()
	if cfg.Endpoints == nil {
		cfg.Endpoints = []string{service}
	}
	cfg.Logger, cfg.DialTimeout = zap.NewNop(), 10*time.Second
	var cli *clientv3.Client
	var err error
	if cfg.DialOptions != nil {
		cli, err = clientv3.New(cfg)
	} else {
		cli, err = client.New(cfg, n.options(opts...)...)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cli.Close() })
	return cli
}

// expectAnswers makes a call every 10 ms for 0.3 s, and checks which members answered.
func expectAnswers(t *testing.T, kv clientv3.KV, op clientv3.Op, want ...uint64) {
	t.Helper()
	var got []uint64
	for range 30 {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		resp, err := kv.Do(ctx, op)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		if op.IsPut() {
			got = append(got, resp.Put().Header.MemberId)
		} else {
			got = append(got, resp.Get().Header.MemberId)
		}
		time.Sleep(10 * time.Millisecond)
	}
	slices.Sort(got)
	if got = slices.Compact(got); want != nil && !slices.Equal(got, want) {
		t.Errorf("members %v answered, want %v", got, want)
	}
}

var (
	put      = clientv3.OpPut("key", "value")
	localGet = clientv3.OpGet("key", clientv3.WithSerializable())
)

func expectWarnings(t *testing.T, cli *clientv3.Client, want ...prober.Cause) {
	t.Helper()
	got := client.Warnings(cli)
	if !slices.EqualFunc(got, want, func(w client.Warning, cause prober.Cause) bool { return w.Cause == cause && w.Remedy != "" }) {
		t.Errorf("warnings %+v, want %v", got, want)
	}
}

func TestClientFailsOverBehindALoadBalancer(t *testing.T) {
	for name, urls := range map[string]string{"direct": "http://m#:2379", "pinned": "http://etcd:2379", "advertised": "http://m#:2379 http://etcd:2379"} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				n.advertise(urls)
				cli := n.connect(t, clientv3.Config{AutoSyncInterval: 3 * time.Second})
				expectAnswers(t, cli, put) // No call fails while connections are being replaced.
				time.Sleep(10 * time.Second)
				expectAnswers(t, cli, put, 1)
				expectAnswers(t, cli, localGet, 1, 2, 3)
				n.Set(func() { n.Members[1].CutOff = true })
				time.Sleep(time.Second)
				expectAnswers(t, cli, localGet, 1, 3)
				n.Set(func() { n.Members[1].CutOff = false })
				time.Sleep(10 * time.Second)
				expectAnswers(t, cli, localGet, 1, 2, 3)
				expectWarnings(t, cli)
			})
		})
	}
}

func TestStreamFailsOverJustAfterSyncHasReplacedTheLoadBalancer(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{})
		time.Sleep(5 * time.Second)
		ended := make(chan error, 3)
		for range 3 { // one at each member
			stream, err := pb.NewWatchClient(cli.ActiveConnection()).Watch(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			go func() { ended <- stream.RecvMsg(&pb.WatchResponse{}) }()
		}
		cli.SetEndpoints("m1:2379", "m2:2379", "m3:2379")
		time.Sleep(200 * time.Millisecond)
		n.Set(func() { n.Members[1].CutOff = true })
		if time.Sleep(time.Second); len(ended) != 1 {
			t.Errorf("%d streams have ended, want that of the partitioned member", len(ended))
		}
	})
}

func TestClientBehindALeastConnectionsBalancerIsProtectedOrWarns(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		open := n.balanceByLeastConnections()
		open[1].Add(8)
		cfg := clientv3.Config{DialOptions: client.DialOptions(n.options()...)}
		first := n.connect(t, cfg)
		expectAnswers(t, first, put)
		time.Sleep(10 * time.Second)
		expectAnswers(t, first, put, 1)
		expectWarnings(t, first)

		open[1].Add(1000)
		second := n.connect(t, cfg)
		expectAnswers(t, second, put)
		time.Sleep(41 * time.Second)
		expectWarnings(t, second, discovery.CauseMembersUnreachable)

		n.Set(func() {
			for _, conn := range n.balanced {
				conn.Close()
			}
		})
		time.Sleep(50 * time.Second)
		expectWarnings(t, first, prober.CauseLeaderNotListed)
	})
}

func TestNamedShimsAreUsedBehindALoadBalancer(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.connect(t, clientv3.Config{}, client.WithShims(map[string]string{"http://m2:2379": "shim2:2378"}))
		time.Sleep(12 * time.Second) // A client without calls spreads its searches over 10 s.
		if named, other := n.Dials("shim2:2378"), n.Dials("m1:2378"); named == 0 || other > 0 {
			t.Errorf("%d connections to the named shim and %d to another, want only the former", named, other)
		}
	})
}

func TestClientPinsPastAFrozenMember(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.advertise("http://hidden#:2379")
		cfg := clientv3.Config{DialOptions: client.DialOptions(n.options()...)}
		expectAnswers(t, n.connect(t, cfg), put)
		time.Sleep(10 * time.Second)
		n.Set(func() { n.Members[2].Frozen, n.Routes[service] = true, n.Members[2:] })
		cli := n.connect(t, cfg)
		cli.ActiveConnection().Connect()
		time.Sleep(1200 * time.Millisecond)
		n.Set(func() { n.Routes[service] = n.Members[:2] })
		time.Sleep(time.Second)
		expectAnswers(t, cli, put, 1)
	})
}

func TestBadURLsFailNoCall(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Members[0].URLs = []string{"http://localhost:2379", "://"}
		n.Routes["m2:2379"], n.Routes["m3:2379"] = nil, []*fakemember.Member{n.add(foreign)}
		cli := n.connect(t, clientv3.Config{}, client.WithDiscovery())
		for range 15 {
			expectAnswers(t, cli, put)
		}
		expectAnswers(t, cli, put, 1)
		expectAnswers(t, cli, localGet, 1, 2, 3)
		if got := n.Members[3].Requests("Put"); got > 0 {
			t.Errorf("%d writes reached the foreign cluster", got)
		}
	})
}

// The client's first connection leads to a partitioned member, and its first call hangs there.
func TestCallsFromBeforeDiscoveryFailOver(t *testing.T) {
	setUp := func(n *network) {
		n.Members[1].CutOff, n.Routes[service] = true, n.Members[1:2]
		time.AfterFunc(time.Millisecond, func() { n.Set(func() { n.Routes[service] = n.Members }) })
	}
	inNetwork(t, func(t *testing.T, n *network) {
		setUp(n)
		n.Token = token
		cli := n.connect(t, clientv3.Config{Username: "app", Password: password})
		time.Sleep(5 * time.Second)
		expectAnswers(t, cli, put, 1)
	})
	inNetwork(t, func(t *testing.T, n *network) {
		setUp(n)
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if _, err := n.connect(t, clientv3.Config{}).Do(ctx, put); !client.OutcomeUnknown(err) || ctx.Err() != nil {
			t.Errorf("the write ended with %v, want an unknown outcome before its deadline", err)
		}
	})
}

func TestTargetedCallsStayOnTheirEndpoint(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{Endpoints: []string{"m2:2379"}, DialOptions: client.DialOptions(n.options(client.WithDiscovery())...)})
		conn, err := cli.Dial("m2:2379")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		expectAnswers(t, clientv3.NewKVFromKVClient(pb.NewKVClient(conn), cli), put, 2)
		expectAnswers(t, cli, put)
		expectAnswers(t, cli, put, 1)
		for id := range uint64(3) {
			resp, err := cli.Status(t.Context(), fmt.Sprintf("m%d:2379", id+1))
			if err != nil || resp.Header.MemberId != id+1 {
				t.Errorf("Status of member %d: %v, %v", id+1, resp, err)
			}
		}
		if n.logged("WARN") > 0 {
			t.Error("a targeted call caused a warning")
		}
	})
}

// Like the official client, each stays with the cluster of its connection to the given endpoint.
func TestClientsStayWithTheirOwnCluster(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cfg := clientv3.Config{DialOptions: client.DialOptions(n.options()...)}
		first := n.connect(t, cfg)
		expectAnswers(t, first, put)
		n.Set(func() { n.Routes[service] = []*fakemember.Member{n.add(foreign), n.add(foreign)} })
		second := n.connect(t, cfg)
		expectCluster(t, second, foreign)
		time.Sleep(10 * time.Second)
		expectWarnings(t, first) // A restore could still explain it.
		time.Sleep(40 * time.Second)
		expectCluster(t, first, ours)
		expectWarnings(t, first, discovery.CauseMixedClusters)
		expectAnswers(t, second, localGet, 4, 5)
	})
}

func expectCluster(t *testing.T, cli *clientv3.Client, want uint64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for range 10 {
		if resp, err := cli.Put(ctx, "key", "value"); err != nil || resp.Header.ClusterId != want {
			t.Fatalf("Put gave %v, %v; want cluster %d", resp, err, want)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestClientFollowsItsEndpointToAnotherCluster(t *testing.T) {
	for name, fault := range map[string]func(*network){
		"migration": func(*network) {},
		"restore with a survivor": func(n *network) {
			for _, m := range n.Members {
				m.CutOff = true
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				cli := n.connect(t, clientv3.Config{})
				time.Sleep(5 * time.Second)
				n.Set(func() { fault(n) })
				time.Sleep(30 * time.Second)
				n.Set(func() {
					n.Routes[service] = []*fakemember.Member{n.add(foreign), n.add(foreign)}
					for _, conn := range n.balanced {
						conn.Close()
					}
				})
				time.Sleep(10 * time.Millisecond)
				expectCluster(t, cli, foreign)
				time.Sleep(31 * time.Second)
				expectAnswers(t, cli, localGet, 4, 5)
			})
		})
	}
}

func TestEjectionNeverChangesTheCluster(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Routes[service] = n.Members[1:]
		cli := n.connect(t, clientv3.Config{}, client.WithDiscovery())
		time.Sleep(time.Minute)
		// A connection that replaced the ejected one would reach the other cluster.
		n.Set(func() {
			n.Members[1].CutOff, n.Members[2].CutOff = true, true
			n.detour(n.add(foreign))
		})
		for range 20 {
			expectCluster(t, cli, ours)
		}
	})
}

func TestAddressThatPassesToAnotherClusterGetsNoCall(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{}, client.WithDiscovery())
		time.Sleep(time.Minute)
		n.Set(func() { n.Routes["m3:2379"], n.Routes[service] = []*fakemember.Member{n.add(foreign)}, n.Members[:2] })
		n.Members[2].Stop()
		expectAnswers(t, cli, localGet, 1, 2)
		n.Members[0].Stop()
		n.Members[1].Stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if resp, err := cli.Do(ctx, localGet); err == nil {
			t.Errorf("member %d answered while our cluster was down", resp.Get().Header.MemberId)
		}
	})
}

func TestAddressThatPassesToAnotherClusterGetsNoCheckWithCredentials(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Token = token
		n.connect(t, clientv3.Config{Username: "app", Password: password}, client.WithDiscovery())
		time.Sleep(5 * time.Second)
		n.Set(func() { n.Routes["m3:2379"], n.Routes[service] = []*fakemember.Member{n.add(foreign)}, n.Members[:2] })
		n.Members[2].Stop()
		time.Sleep(10 * time.Second)
		// clientv3 adds its token to the identification of the data connection, before and after the ejection.
		if logins, tokens := n.Members[3].Requests("Authenticate"), n.Members[3].Requests("token"); logins > 0 || tokens > 2 {
			t.Errorf("the foreign member got %d logins and %d tokens", logins, tokens)
		}
	})
}

func TestGivenEndpointServesWhenMembersBecomeUnreachable(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{}, client.WithDiscovery())
		time.Sleep(time.Second)
		old := n.Members
		n.Set(func() {
			clear(n.Routes)
			n.Members = nil
			n.Routes = map[string][]*fakemember.Member{service: {n.add(ours), n.add(ours), n.add(ours)}}
		})
		for _, m := range old {
			m.Stop()
		}
		expectAnswers(t, cli, localGet)
		expectAnswers(t, cli, put)
		time.Sleep(time.Minute)
		expectAnswers(t, cli, put, 1)
	})
}

// No new connection can be made, so only the one that has stayed open can serve.
func TestGivenEndpointStaysConnectedAfterDiscovery(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		var direct []net.Conn
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := n.Dial(ctx, address)
			if err == nil && address != service {
				n.Set(func() { direct = append(direct, conn) })
			}
			return conn, err
		}
		options := client.DialOptions(client.WithDiscovery(), client.WithDialer(dial), client.WithLogger(n.logger))
		cli := n.connect(t, clientv3.Config{DialOptions: options})
		expectAnswers(t, cli, put)
		time.Sleep(10 * time.Second)
		expectAnswers(t, cli, localGet, 1, 2, 3)
		n.Set(func() {
			clear(n.Routes)
			for _, conn := range direct {
				conn.Close()
			}
		})
		time.Sleep(time.Second)
		expectAnswers(t, cli, localGet)
		expectAnswers(t, cli, put)
	})
}

func callFromGoroutine(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	done := make(chan error)
	go func() { done <- invoke(ctx, method, req, reply, cc, opts...) }()
	return <-done
}

func TestChecksUseTheClientsOwnLogin(t *testing.T) {
	for name, c := range map[string]struct {
		cfg         clientv3.Config
		dialOptions bool
		earlier     []grpc.DialOption
		logins      int
	}{
		"password":     {cfg: clientv3.Config{Username: "app", Password: password}, logins: 1},
		"dial options": {cfg: clientv3.Config{Username: "app", Password: password}, dialOptions: true, logins: 1},
		"interceptor with a goroutine": {
			cfg: clientv3.Config{Username: "app", Password: password}, dialOptions: true, logins: 2,
			earlier: []grpc.DialOption{grpc.WithChainUnaryInterceptor(callFromGoroutine)},
		},
		"token": {cfg: clientv3.Config{Token: token}},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				n.Token = token
				if c.dialOptions {
					c.cfg.DialOptions = append(c.earlier, client.DialOptions(n.options()...)...)
				}
				cli := n.connect(t, c.cfg)
				time.Sleep(5 * time.Second)
				expectAnswers(t, cli, put, 1)
				expectWarnings(t, cli)
				if got := n.logins(); got != c.logins {
					t.Errorf("%d logins, want %d", got, c.logins)
				}
			})
		})
	}
}

func TestLoginOfAnotherUserIsNotAdopted(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.Token = token
		cli := n.connect(t, clientv3.Config{DialOptions: client.DialOptions(n.options()...)})
		if _, err := cli.Authenticate(t.Context(), "visitor", password); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if got := n.Members[0].Requests("token"); got > 0 {
			t.Errorf("%d calls carried the visitor's token", got)
		}
		expectWarnings(t, cli, prober.CauseLeaderUnknown)
	})
}

// gauges returns the client's gauges that are not zero, as "label values=value".
func gauges(t *testing.T, name string) string {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(client.Metrics()...)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var series []string
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			var labels []string
			for _, label := range metric.GetLabel() {
				labels = append(labels, label.GetValue())
			}
			if value := metric.GetGauge().GetValue(); family.GetName() == name && value != 0 {
				series = append(series, fmt.Sprint(strings.Join(labels, ","), "=", value))
			}
		}
	}
	return strings.Join(series, " ")
}

func TestUnprotectedClientsAreReported(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cfg := clientv3.Config{DialOptions: client.DialOptions(n.options(client.WithoutDiscovery())...)}
		first, second := n.connect(t, cfg), n.connect(t, cfg)
		expectAnswers(t, first, put)
		expectAnswers(t, second, put)
		expectWarnings(t, first, discovery.CauseSingleEndpoint)
		if got := gauges(t, "quorumwise_client_unprotected"); got != "single_endpoint=2" || n.logged("remedy=") != 1 {
			t.Errorf("gauge %q and %d log lines, want two clients and one line", got, n.logged("remedy="))
		}
		first.Close()
		second.SetEndpoints("m1:2379", "m2:2379")
		time.Sleep(time.Second)
		if got := gauges(t, "quorumwise_client_unprotected"); got != "" {
			t.Errorf("gauge %q, want none", got)
		}
	})
}

func TestStallToleranceDelaysTheEjection(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{Endpoints: []string{"m1:2379", "m2:2379"}}, client.WithStallTolerance(3*time.Second))
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
				_, _ = cli.Do(t.Context(), localGet)
			}
		}()
		time.Sleep(time.Second)
		n.Set(func() { n.Members[1].CutOff = true })
		for _, state := range []string{"suspect", "unhealthy"} {
			time.Sleep(2 * time.Second)
			if got, want := gauges(t, "quorumwise_client_member_state"), "m1:2379,1,healthy=1 m2:2379,2,"+state+"=1"; got != want {
				t.Errorf("gauges %q, want %q", got, want)
			}
		}
		_, err := client.New(clientv3.Config{Endpoints: []string{service}}, n.options(client.WithStallTolerance(-time.Second))...)
		if err == nil || !strings.Contains(err.Error(), "-1s is negative") {
			t.Errorf("a negative tolerance gave the error %v", err)
		}
	})
}
