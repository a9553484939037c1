package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/pickfirst"
	"google.golang.org/grpc/serviceconfig"
)

// checkTimeout ends the check of an assumption that does not hold. One that does takes under a millisecond.
const checkTimeout = 5 * time.Second

// Assumption says what the picker expects of clientv3.
type Assumption string

// These are the assumptions about the clientv3 in this process.
const (
	WatcherIsRecognized Assumption = "the streams of a Watcher have a context of its own type"
	InjectionWorks      Assumption = "a Watcher dispatches the first fragment of a response"
	LogsInBeforeAStream Assumption = "it logs in before each stream"
	NewLogsIn           Assumption = "New makes the first login"
	DialMakesItsChannel Assumption = "Dial makes its channel on the caller's goroutine"
)

// Broken lists the assumptions that do not hold.
type Broken []Assumption

// AllowsMovingWatches reports whether a watch stream can be replaced without clientv3 noticing.
func (b Broken) AllowsMovingWatches() bool {
	return !slices.ContainsFunc(b, func(a Assumption) bool {
		return a == WatcherIsRecognized || a == InjectionWorks || a == LogsInBeforeAStream
	})
}

// AllowsDiscovery reports whether the calls for one endpoint, such as Defragment, can be kept there.
func (b Broken) AllowsDiscovery() bool { return !slices.Contains(b, DialMakesItsChannel) }

// Check tries each assumption on the clientv3 that the program was built with, once and without a network.
// Users upgrade it without running our tests.
//
// [Broken.AllowsMovingWatches] and [Broken.AllowsDiscovery] say which features a broken assumption turns off. Package
// report has the warning.
func Check() Broken {
	if isChecking() {
		return nil // A patched clientv3 gives our options to every client, also to that of the check.
	}
	return checkOnce()
}

// hasChecked saves each later stream a walk of its stack.
var hasChecked atomic.Bool

func isChecking() bool { return !hasChecked.Load() && isOnStack("/compat.checkClient") }

// checkSawDial is what [IsTargetedDial] has said of the check's latest channel.
var checkSawDial atomic.Bool

var checkOnce = sync.OnceValue(func() Broken {
	defer hasChecked.Store(true)
	result := make(chan Broken)
	go func() { result <- checkAll() }() // The caller's own stack can include clientv3.New.
	return <-result
})

func checkAll() (broken Broken) {
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	held := slices.Concat(checkClient(ctx), checkWatcher(ctx))
	for _, a := range []Assumption{WatcherIsRecognized, InjectionWorks, LogsInBeforeAStream, NewLogsIn, DialMakesItsChannel} {
		if !slices.Contains(held, a) {
			broken = append(broken, a)
		}
	}
	return broken
}

// observer stands in the place of our interceptors in a client that never connects.
type observer struct {
	logins   atomic.Int32
	newFirst atomic.Bool // New has made the first login.
}

func (o *observer) unary(context.Context, string, any, any, *grpc.ClientConn, grpc.UnaryInvoker, ...grpc.CallOption) error {
	if o.logins.Add(1) == 1 {
		o.newFirst.Store(IsFirstLogin())
	}
	return nil
}

func (o *observer) stream(ctx context.Context, desc *grpc.StreamDesc, _ *grpc.ClientConn, _ string, _ grpc.Streamer, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	if desc != LoginOnly {
		return nil, errors.New("the stream has lost its mark")
	}
	return LoggedIn(ctx), nil
}

// observingPolicy stands in the place of our policy, which learns of a Dial when gRPC parses its config.
type observingPolicy struct{ balancer.Builder }

var policy = &observingPolicy{Builder: balancer.Get(pickfirst.Name)}

func init() { balancer.Register(policy) }

// Name implements balancer.Builder.
func (*observingPolicy) Name() string { return "quorumwise-check" }

// ParseConfig implements balancer.ConfigParser.
func (*observingPolicy) ParseConfig(json.RawMessage) (serviceconfig.LoadBalancingConfig, error) {
	IsTargetedDial()
	return nil, nil
}

// checkClient returns the assumptions about logins and channels that hold.
func checkClient(ctx context.Context) (held []Assumption) {
	const endpoint = "unix:unused"
	o := &observer{}
	cli, err := clientv3.New(clientv3.Config{
		Context: ctx, Endpoints: []string{endpoint}, Username: "user", Password: "password", Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{
			grpc.WithChainUnaryInterceptor(o.unary), grpc.WithChainStreamInterceptor(o.stream),
			grpc.WithDisableServiceConfig(), grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"loadBalancingConfig": [{%q: {}}]}`, policy.Name())),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }),
		},
	})
	if err != nil {
		return nil
	}
	defer cli.Close()
	loginsOfNew, newLooksLikeDial := o.logins.Load(), checkSawDial.Load()
	if o.newFirst.Load() {
		held = append(held, NewLogsIn)
	}
	if LogIn(ctx, cli.ActiveConnection()) == nil && o.logins.Load() > loginsOfNew {
		held = append(held, LogsInBeforeAStream)
	}
	if conn, err := cli.Dial(endpoint); err == nil {
		_ = conn.Close()
	}
	if checkSawDial.Load() && !newLooksLikeDial {
		held = append(held, DialMakesItsChannel)
	}
	return held
}
