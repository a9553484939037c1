package picker

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/login"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/tokenrefresh"
	"github.com/quorumwise/quorumwise/picker/internal/weakmap"
	"github.com/quorumwise/quorumwise/prober"
)

// CausePolicyReplaced means that a later dial option has replaced the service config with this policy.
const CausePolicyReplaced prober.Cause = "policy_replaced"

var policyReplaced = &prober.Snapshot{Warnings: []prober.Warning{{
	Cause:  CausePolicyReplaced,
	Detail: "a later dial option replaced the load-balancing policy, so there is no failover",
	Remedy: "put client.DialOptions() after grpc.WithDefaultServiceConfig, or use client.New",
}}}

// binding holds what cannot travel in the JSON of a service config. Its interceptors keep it alive.
type binding struct {
	logger      *slog.Logger
	credentials login.Credentials
	isProxy     bool

	parsed   atomic.Bool // gRPC has parsed the service config, so the policy is in use
	replaced sync.Map    // the targets of the open clients that have been reported without the policy
	logOnce  sync.Once
}

var (
	bindings    weakmap.Map[uint64, binding]
	lastBinding atomic.Uint64
)

// Bind gives the policy a logger, and the client's credentials: a fixed token, or else those of the
// login that clientv3.New makes. Logger and token may be empty. Call Bind before c is marshaled, and
// pass its options to gRPC before the interceptors [Unary] and [Stream].
func (c *Config) Bind(logger *slog.Logger, token string) []grpc.DialOption {
	return c.bind(&binding{logger: logger, credentials: login.Credentials{Token: token}})
}

// BindProxy is like [Config.Bind], for a channel that forwards the calls of other clients. The user, who
// may be empty, is for checks only: forwarded calls carry just their own metadata. The interceptors then
// do what clientv3 otherwise would. They repeat reads, wait for a connection, and reopen watch and
// keepalive streams. They also keep the tokens that are in use alive at every member, and try another member if one
// has forgotten a token.
func (c *Config) BindProxy(logger *slog.Logger, user, password string) []grpc.DialOption {
	options := c.bind(&binding{logger: logger, credentials: login.Credentials{User: user, Password: password}, isProxy: true})
	forwarding := send.Options{MonotonicReads: true, RetryUnavailable: true, FailWithoutMembers: true, TryOtherMembers: true}
	tokens := &tokenrefresh.Refresher{}
	return append(options, grpc.WithDefaultCallOptions(forwarding, send.UnknownCaller{}),
		grpc.WithChainUnaryInterceptor(tokens.Unary), grpc.WithChainStreamInterceptor(tokens.Stream))
}

func (c *Config) bind(b *binding) []grpc.DialOption {
	c.Binding = lastBinding.Add(1)
	bindings.LoadOrStore(c.Binding, b)
	return []grpc.DialOption{
		grpc.WithDefaultCallOptions(bindingOption{binding: b}),
		grpc.WithChainUnaryInterceptor(b.unary), grpc.WithChainStreamInterceptor(b.stream),
	}
}

// bindingOption shows a binding to every interceptor of its channel. A channel has several if it was
// given our dial options more than once.
type bindingOption struct {
	grpc.EmptyCallOption
	binding *binding
}

// hasPolicy reports whether gRPC uses the service config of this binding, or of another one of the channel.
func (b *binding) hasPolicy(opts []grpc.CallOption) bool {
	return b.parsed.Load() || slices.ContainsFunc(opts, func(o grpc.CallOption) bool {
		other, ok := o.(bindingOption)
		return ok && other.binding.parsed.Load()
	})
}

func (b *binding) unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if !b.hasPolicy(opts) && cc.GetState() != connectivity.Shutdown {
		b.reportReplaced(cc)
		if route.AnswerSnapshot(ctx, policyReplaced) {
			return nil
		}
	}
	if request, ok := req.(*pb.AuthenticateRequest); ok {
		response, _ := reply.(*pb.AuthenticateResponse)
		return login.Intercept(ctx, cc, request, response, func() error { return invoke(ctx, method, req, reply, cc, opts...) })
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

func (b *binding) stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if !b.hasPolicy(opts) {
		b.reportReplaced(cc)
	}
	return open(ctx, desc, cc, method, opts...)
}

// reportReplaced counts a client as unprotected until its channel is closed.
func (b *binding) reportReplaced(cc *grpc.ClientConn) {
	if _, reported := b.replaced.LoadOrStore(cc.Target(), true); reported {
		return
	}
	b.logOnce.Do(func() { logWarning(b.logger, policyReplaced.Warnings[0]) })
	report := &clientReport{snapshot: policyReplaced}
	protection.add(report)
	listReport(cc.CanonicalTarget(), report)
	go func() {
		for state := cc.GetState(); state != connectivity.Shutdown; state = cc.GetState() {
			cc.WaitForStateChange(context.Background(), state)
		}
		protection.remove(report)
		unlistReport(cc.CanonicalTarget(), report)
		b.replaced.Delete(cc.Target())
	}()
}
