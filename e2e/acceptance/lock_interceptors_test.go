//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// loginInterceptors stand for those of a framework. They record each call, and log in on its channel to add a token.
type loginInterceptors struct {
	timeout time.Duration // Of each call. Zero means none.

	mu   sync.Mutex
	seen []string
}

func (l *loginInterceptors) note(call string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen = append(l.seen, call)
}

func (l *loginInterceptors) unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if method == pb.Auth_Authenticate_FullMethodName {
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	login, err := pb.NewAuthClient(cc).Authenticate(ctx, &pb.AuthenticateRequest{Name: cluster.AppUser, Password: cluster.AppPassword})
	if err == nil {
		err = within(metadata.AppendToOutgoingContext(ctx, string(headerToken), login.Token), l.timeout, func(ctx context.Context) error {
			return invoke(ctx, method, req, reply, cc, opts...)
		})
	}
	l.note(fmt.Sprint(path.Base(method), " ", status.Code(err)))
	return err
}

func (l *loginInterceptors) stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	l.note(path.Base(method))
	return open(ctx, desc, cc, method, opts...)
}

// interceptorOrders make a client with the application's own dial options, and ours.
var interceptorOrders = map[string]func(*testing.T, clientv3.Config, []grpc.DialOption) *clientv3.Client{
	"New": func(t *testing.T, cfg clientv3.Config, own []grpc.DialOption) *clientv3.Client {
		cfg.DialOptions = slices.Concat(cfg.DialOptions, own)
		return newClient(t, cfg)
	},
	"before ours": func(t *testing.T, cfg clientv3.Config, own []grpc.DialOption) *clientv3.Client {
		cfg.DialOptions = slices.Concat(cfg.DialOptions, own, client.DialOptions())
		return newOfficialClient(t, cfg)
	},
	"after ours": func(t *testing.T, cfg clientv3.Config, own []grpc.DialOption) *clientv3.Client {
		cfg.DialOptions = slices.Concat(cfg.DialOptions, client.DialOptions(), own)
		return newOfficialClient(t, cfg)
	},
	"between ours": func(t *testing.T, cfg clientv3.Config, own []grpc.DialOption) *clientv3.Client {
		cfg.DialOptions = slices.Concat(cfg.DialOptions, own, client.DialOptions())
		return newClient(t, cfg)
	},
}

func simulateWithInterceptors(t *testing.T, timeout time.Duration, test func(*testing.T, *cluster.Cluster, *grpc.ClientConn, *loginInterceptors)) {
	t.Parallel()
	for name, connect := range interceptorOrders {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c, own := startWithTokens(t, simpleTokens), &loginInterceptors{timeout: timeout}
				cfg := c.ClientConfig()
				cfg.Username, cfg.Password = "", ""
				cli := connect(t, cfg, []grpc.DialOption{grpc.WithChainUnaryInterceptor(own.unary), grpc.WithChainStreamInterceptor(own.stream)})
				cli.ActiveConnection().Connect() // Before a login on an idle channel, we would ask clientv3 for its own.
				time.Sleep(time.Second)
				test(t, c, cli.ActiveConnection(), own)
			})
		})
	}
}

func TestInterceptorsSeeALockAsOneCall(t *testing.T) {
	simulateWithInterceptors(t, 0, func(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, own *loginInterceptors) {
		var queue []*contender
		for i := range 4 {
			queue = append(queue, contender{rpc: rpcOf(i), conn: conn, lock: lockName}.queue(t, c))
		}
		injectFault(t, fault.Cut, c, followersOf(t, c)[0])
		expectTurnsInOrder(t, queue)
		if want := slices.Repeat([]string{"Campaign OK", "Lock OK", "Resign OK", "Unlock OK"}, 2); !slices.Equal(slices.Sorted(slices.Values(own.seen)), slices.Sorted(slices.Values(want))) {
			t.Errorf("the interceptors have seen %q, want %q in any order", own.seen, want)
		}
	})
}

// clientv3 would resend the call a hundred times.
func TestTimeoutOfAnInterceptorEndsALock(t *testing.T) {
	simulateWithInterceptors(t, 2*time.Second, func(t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, _ *loginInterceptors) {
		admin := leaderOf(t, c).Client()
		atMember(leaderOf(t, c), lockName).queue(t, c)
		began := time.Now()
		_, err := lockCall.call(t.Context(), conn, lockName, grantLease(t, admin.ActiveConnection()))
		if !client.OutcomeUnknown(err) || time.Since(began).Round(time.Second) != 2*time.Second {
			t.Errorf("the call has returned %v after %v, want it to end with the timeout of 2 s", err, time.Since(began))
		}
		if time.Sleep(time.Second); countKeys(t, admin, lockName) != 1 {
			t.Error("its key is left")
		}
	})
}

// tlsOnlyToken is a credential that, like one of OAuth, refuses a connection without TLS.
type tlsOnlyToken string

func (tlsOnlyToken) RequireTransportSecurity() bool { return true }

func (token tlsOnlyToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{string(headerToken): string(token)}, nil
}

func TestLockHonoursTheCallOptionsOfCallerAndInterceptor(t *testing.T) {
	t.Parallel()
	for name, connect := range interceptorOrders {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWatchCluster(t, cluster.Config{TLS: true, Auth: true})
				_, token := logIn(t, leaderOf(t, c).Client().ActiveConnection(), cluster.AppUser, cluster.AppPassword)
				withToken, target := grpc.PerRPCCredentials(tlsOnlyToken(token)), ""
				addToUnlock := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
					if target = cc.Target(); path.Base(method) == "Unlock" {
						opts = append(slices.Clip(opts), withToken)
					}
					return invoke(ctx, method, req, reply, cc, opts...)
				}
				cfg := c.ClientConfig()
				cfg.Username, cfg.Password = "", ""
				conn := connect(t, cfg, []grpc.DialOption{grpc.WithChainUnaryInterceptor(addToUnlock)}).ActiveConnection()

				locks, member, finished := v3lockpb.NewLockClient(conn), &peer.Peer{}, 0
				held, err := locks.Lock(t.Context(), &v3lockpb.LockRequest{Name: []byte(lockName)}, withToken, grpc.Peer(member), grpc.OnFinish(func(error) { finished++ }))
				must(t, err)
				if member.Addr == nil || finished != 1 || target != conn.Target() {
					t.Errorf("the peer is %v, OnFinish was called %d times, and the interceptor has seen the target %q", member.Addr, finished, target)
				}
				_, err = locks.Unlock(t.Context(), &v3lockpb.UnlockRequest{Key: held.Key})
				must(t, err)
			})
		})
	}
}

// This runs on real processes, because a simulated gateway shares its registry with etcd.
func TestGatewayCountsALockAsOneCall(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1})
	g := grpcGatewayStart(t, c)
	var queue []*contender
	for range 2 {
		queue = append(queue, contender{rpc: lockCall, conn: rawDial(t, g.address, nil), lock: lockName}.queue(t, c))
	}
	expectTurnsInOrder(t, queue)
	page, err := getPage("http://" + g.metrics + "/metrics")
	must(t, err)
	var started []string
	for line := range strings.Lines(page) {
		if labels, found := strings.CutPrefix(line, "grpc_server_started_total"); found {
			started = append(started, strings.TrimSpace(labels))
		}
	}
	want := []string{
		`{grpc_method="Lock",grpc_service="v3lockpb.Lock",grpc_type="unary"} 2`,
		`{grpc_method="Unlock",grpc_service="v3lockpb.Lock",grpc_type="unary"} 2`,
	}
	if !slices.Equal(started, want) {
		t.Errorf("the gateway has counted %q, want %q", started, want)
	}
}
