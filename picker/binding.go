package picker

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/login"
	"github.com/quorumwise/quorumwise/picker/internal/report"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/tokenrefresh"
	"github.com/quorumwise/quorumwise/picker/internal/weakmap"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// binding carries to the policy what the JSON of a service config cannot: a logger and credentials. The JSON has only its
// number in [Config.Binding], by which ParseConfig looks it up. Its interceptors keep it alive for as long as the dial
// options or a channel exist.
type binding struct {
	logs        loggers
	credentials login.Credentials
	options     send.Options // The policy and the interceptors both learn from it whether they serve the gateway.

	// parsed is set when gRPC has parsed the service config. If a call finds it unset, a later dial option has replaced
	// that service config, and the channel has another policy.
	parsed   atomic.Bool
	replaced report.ReplacedChannels

	logins login.Sharing
}

// loggers are the application's logger, and the way to it that the policy takes.
type loggers struct {
	given  *slog.Logger // Nil means the default logger.
	queued *slog.Logger // It never blocks.
	flush  func()
}

func newLoggers(given *slog.Logger) loggers {
	queued, flush := incident.NonBlocking(given)
	return loggers{given, queued, flush}
}

var (
	bindings    weakmap.Map[uint64, binding]
	lastBinding atomic.Uint64
)

// Bind passes a logger and the client's credentials to the policy, because a service config cannot carry them. It sets
// c.Binding, so call it before you marshal c. Give the returned options to gRPC before the interceptors [Unary] and
// [Stream].
//
// A nil logger means [slog.Default]. The token is a fixed etcd auth token, as in clientv3.Config. If it is empty, the
// policy uses the credentials with which clientv3.New authenticates, if there are any.
func (c *Config) Bind(logger *slog.Logger, token string) []grpc.DialOption {
	options := c.bind(&binding{logs: newLoggers(logger), credentials: login.Credentials{Token: token}})
	if token != "" {
		options = append(options, grpc.WithDefaultCallOptions(send.Options{HasFixedToken: true}))
	}
	return options
}

// BindProxy is like [Config.Bind], but for a channel that forwards the calls of other clients, as the gateway does. The
// user and password may be empty. They authenticate only the policy's own requests, such as quorum checks. A forwarded
// call carries only its own metadata.
//
// Such a channel has no clientv3 above it, so the interceptors take over that work: they retry reads, wait for a
// connection, and reopen watch and keepalive streams. They retry the grant and the revocation of a lease if etcd chooses
// its ID. They also keep the callers' auth tokens from expiring on any member while those are in use, and try another
// member if one no longer knows a token. They end a download whose member is lost, which the caller's keepalive cannot show.
// A gRPC health check for the empty service name returns SERVING if any member does. If a member or a proxy limits the
// streams of a connection, the policy opens further connections, so that no client waits for the streams of others.
func (c *Config) BindProxy(logger *slog.Logger, user, password string) []grpc.DialOption {
	forwarding := send.Options{Caller: send.UnknownCaller{}, Leases: &send.GeneratedLeases{}, AnswersKeepalive: true}
	options := c.bind(&binding{logs: newLoggers(logger), credentials: login.OfUser(user, password, c.PasswordSource), options: forwarding})
	tokens := &tokenrefresh.Refresher{}
	return append(options, grpc.WithDefaultCallOptions(forwarding),
		grpc.WithChainUnaryInterceptor(conns.CheckServing, tokens.Unary), grpc.WithChainStreamInterceptor(tokens.Stream))
}

// Caller is a call option for a channel of [Config.BindProxy]. It tells the interceptors about the logins of the client whose
// call is forwarded, so that its streams can move after their token has expired. Calls without one work too.
type Caller = send.Caller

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

// unary is the interceptor that reports a replaced policy, and shows Authenticate calls to package login.
func (b *binding) unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if !b.hasPolicy(opts) && cc.GetState() != connectivity.Shutdown {
		b.replaced.Add(cc, b.logs.queued)
		if route.AnswerSnapshot(ctx, report.PolicyReplaced) {
			return nil
		}
	}
	if request, ok := req.(*pb.AuthenticateRequest); ok {
		response, _ := reply.(*pb.AuthenticateResponse)
		call := login.Call{
			Channel: cc, Options: send.OptionsOf(opts), Request: request, Reply: response, Logger: b.logs.queued,
			Send: func() error { return invoke(ctx, method, req, reply, cc, opts...) },
		}
		return login.Intercept(ctx, cc, request, response, func() error { return b.logins.Do(ctx, call) })
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// stream is the interceptor that reports a replaced policy for a client that only opens streams.
func (b *binding) stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if !b.hasPolicy(opts) {
		b.replaced.Add(cc, b.logs.queued)
	}
	return open(ctx, desc, cc, method, opts...)
}
