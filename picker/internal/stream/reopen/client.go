package reopen

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/events"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/token"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// These are the results of [Client.StayForToken]. The shortest outlasts a stall of a second, and ends the stream within 3 s
// of a loss.
const ShortStay, MediumStay, LongStay = 1500 * time.Millisecond, 10 * time.Second, 30 * time.Second

// jsonHeader is what grpc-gateway makes of the Accept header, which our gateway gives every JSON request.
const jsonHeader = "grpcgateway-accept"

// Kind is the purpose of a stream.
type Kind int

// The kinds of stream. Lock is the watch of a waiting Lock or Campaign call.
const (
	Watch Kind = iota
	Renewals
	Observe
	Lock
)

var reportedKinds = [...]incident.Kind{
	Watch: incident.WatchStream, Renewals: incident.KeepAliveStream, Observe: incident.ObserveStream, Lock: incident.Lock,
}

// Client is the owner of one stream: the library's own client, or a client of the gateway. It is safe for concurrent use.
type Client struct {
	// Events reports what happens to the stream.
	Events *events.Stream

	kind    Kind
	ctx     context.Context // It has the metadata of the stream.
	channel grpc.ClientConnInterface
	Options send.Options
	user    string // The user whose token the stream carries, or empty if the gateway does not know that.
}

// NewClient describes who opens a stream with ctx.
func NewClient(ctx context.Context, kind Kind, channel grpc.ClientConnInterface, options send.Options) Client {
	c := Client{kind: kind, ctx: ctx, channel: channel, Options: options}
	c.Events = events.NewStream(ctx, reportedKinds[kind], options.ForGateway())
	if options.ForGateway() {
		c.user = options.Caller.UserOf(token.Of(ctx))
	}
	return c
}

// isLeftToClientv3 holds for the library's renewals. If no member takes the stream of KeepAlive with its token, clientv3 logs
// in and opens another.
func (c Client) isLeftToClientv3() bool { return !c.Options.ForGateway() && c.kind == Renewals }

// NoteEnd reports the error with which the stream ends for its caller. That of a waiting lock only wakes its call.
func (c Client) NoteEnd(err error, watches int) {
	switch {
	case c.kind == Lock:
		c.Events.Debug("the watch of a waiting lock has ended, so the call reads its queue")
	case c.isLeftToClientv3() && !rpc.IsNoLeader(err), c.isRetryOfKeepAlive() && rpc.IsNoLeader(err):
		c.Events.EndForClientv3(err)
	default:
		c.Events.End(err, watches)
	}
}

// isRetryOfKeepAlive recognizes the streams that clientv3 opens twice a second while there is no leader. They lose nothing
// by themselves. That of KeepAliveOnce differs only by its deadline.
func (c Client) isRetryOfKeepAlive() bool {
	_, hasDeadline := c.ctx.Deadline()
	isClientv3 := !c.Options.ForGateway() || c.IsClientv3()
	return c.kind == Renewals && isClientv3 && !hasDeadline && !c.Events.HasServed()
}

// RepeatsRenewals recognizes the keepalive stream on which clientv3 or jetcd renews all its leases. Both send a due renewal
// twice a second until it is answered. Both also require a leader on that stream, which clientv3's KeepAliveOnce, a stub or
// another Java client does not do by default.
func (c Client) RepeatsRenewals() bool {
	isClientv3OrJava := !c.Options.ForGateway() || c.IsClientv3() || send.IsFromJava(c.ctx)
	return isClientv3OrJava && rpc.LeaderModeOf(c.ctx) == rpc.RequireLeader
}

// IsClientv3 reports whether the gateway's client is the official one.
func (c Client) IsClientv3() bool { return compat.IsForwardedClientv3(c.ctx) }

// IsJSON reports whether the stream was translated from a JSON request. etcd tells that by the same header.
func (c Client) IsJSON() bool {
	md, _ := metadata.FromOutgoingContext(c.ctx)
	return len(md[jsonHeader]) > 0
}

// WillLogIn reports whether the gateway's client is certain to recover if its stream ends. clientv3 logs in unless it was
// configured with a fixed token. It then resumes its watches and repeats its calls, but reopens no Observe stream.
func (c Client) WillLogIn() bool {
	if !c.Options.ForGateway() || c.kind == Observe {
		return false
	}
	return c.IsClientv3() && c.Options.Caller.CanLogIn()
}

// StayForToken returns how long a stream stays on an ejected member when no other member accepts its token. The client may
// learn that it has to log in only when the stream ends. The more that end may cost it, the longer a stalled member gets to
// recover.
func (c Client) StayForToken() time.Duration {
	switch {
	case c.WillLogIn():
		return 0
	case c.kind != Watch:
		return MediumStay // jetcd repeats a call only twice, but a standby that stays longer delays its own failover.
	case c.IsJSON():
		return ShortStay // Its watch is one HTTP response, and it has to expect that to end.
	case c.IsClientv3():
		return MediumStay // It may log in through another gateway, or have a fixed token.
	}
	return LongStay // It may never open another stream, like python3-etcd3.
}

// StayBeginsAt returns the advice from which [Client.StayForToken] counts. A waiting lock also leaves a draining member,
// because its caller keeps its place. Other streams may be lost if they end, so they stay for as long as the member works.
func (c Client) StayBeginsAt() inflight.Advice {
	if c.kind == Lock {
		return inflight.Leave
	}
	return inflight.Ejected
}

// LogIn carries out the step of that name: it has clientv3 fetch a new token. It retries while etcd is unavailable.
func (c Client) LogIn(ctx context.Context) error {
	c.Events.Debug("the client logs in to get a stream a new token")
	for pauses := (send.Pauses{Endless: true}); ; {
		if err := compat.LogIn(ctx, c.channel); !send.CanReopen(err) || !pauses.Wait(ctx) {
			return err
		}
	}
}

// AwaitLogin carries out the step of that name. It returns the plan with a borrowed token as soon as the gateway has seen
// one, or else the given plan when ctx ends.
func (c Client) AwaitLogin(ctx context.Context, plan Plan) Plan {
	for {
		nextLogin := c.Options.Caller.NextLogin()
		if newer, exists := c.withNewerToken(plan); exists {
			return newer
		}
		select {
		case <-nextLogin:
		case <-ctx.Done():
			return plan
		}
	}
}

// withNewerToken gives the plan the newest token of the stream's user, and reports whether that is another one.
func (c Client) withNewerToken(plan Plan) (_ Plan, exists bool) {
	rejected := cmp.Or(plan.borrowed, token.Of(c.ctx))
	plan.borrowed = c.Options.Caller.NewestToken(c.user)
	return plan, plan.borrowed != "" && plan.borrowed != rejected
}
