package send

import (
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// Options is the call option that says whose calls a channel carries. The zero value is for the library.
type Options struct {
	grpc.EmptyCallOption
	// Caller is the client of the gateway, or [UnknownCaller]. It is nil in the library, see [Options.ForGateway].
	Caller Caller
	// Leases lets the gateway repeat the grants and revocations for which that is safe. It may be nil.
	Leases *GeneratedLeases
	// HasFixedToken is set if the library was given a token, and so cannot log in when a member refuses that.
	HasFixedToken bool
	// AnswersKeepalive is set if the channel's owner answers the keepalive pings of its callers itself, so that those cannot
	// show a lost member. The policy then ends a download whose member is lost.
	AnswersKeepalive bool
}

// ForGateway is the one test for whether the picker serves the gateway. There is then no clientv3 above it, and each client
// has to get what its own connection to a member would give it. So the picker does these things in addition:
//
//   - It repeats reads that fail as unavailable, and calls that have found no connection.
//   - It keeps a read from being older than an earlier response, or from showing an old raft term.
//   - It offers a token that one member does not know to the others.
//   - It ends the streams of most clients once no member has been connected for a while, see [failsWithoutMembers].
func (o Options) ForGateway() bool { return o.Caller != nil }

// OptionsOf returns the [Options] of a call's channel, with the call's own [Caller] if it has one.
func OptionsOf(opts []grpc.CallOption) Options {
	o := lastOption[Options](opts)
	if caller := lastOption[Caller](opts); caller != nil {
		o.Caller = caller
	}
	return o
}

// Caller is a call option with what the gateway knows about its client. The gateway keeps no
// passwords, but it sees the logins on the client's connection. The values for one client are equal.
type Caller interface {
	grpc.CallOption
	// UserOf returns the user whose login has returned the token, or "".
	UserOf(token string) string
	// NewestToken returns the token from the latest login of the user, or "".
	NewestToken(user string) string
	// NextLogin returns a channel that is closed when a further login has succeeded.
	NextLogin() <-chan struct{}
	// CanLogIn reports whether the latest login has succeeded.
	CanLogIn() bool
	// NoteInterruption records that we have ended a watch stream on which the client had been told this revision.
	NoteInterruption(revision int64)
	// InterruptedAt returns the highest such revision, or zero.
	InterruptedAt() int64
	// AtStop runs prepare when the gateway begins to shut down. The gateway keeps its connections open meanwhile.
	AtStop(prepare func()) (cancel func() bool)
}

// UnknownCaller is a client about which the gateway tells nothing.
type UnknownCaller struct{ grpc.EmptyCallOption }

func (UnknownCaller) UserOf(string) string       { return "" }
func (UnknownCaller) NewestToken(string) string  { return "" }
func (UnknownCaller) NextLogin() <-chan struct{} { return nil }
func (UnknownCaller) CanLogIn() bool             { return false }
func (UnknownCaller) NoteInterruption(int64)     {}
func (UnknownCaller) InterruptedAt() int64       { return 0 }
func (UnknownCaller) AtStop(func()) func() bool  { return func() bool { return true } }

type onConnOption struct {
	grpc.EmptyCallOption
	conn *inflight.Conn
}

// OnConn returns the option that makes a unary call use one connection. It is for our own reads.
func OnConn(conn *inflight.Conn) grpc.CallOption { return onConnOption{conn: conn} }

// RequiredConn returns the connection of [OnConn], or nil.
func RequiredConn(opts []grpc.CallOption) *inflight.Conn { return lastOption[onConnOption](opts).conn }

// lastOption lets the option of a call override the default of its channel, which gRPC puts first.
func lastOption[T any](opts []grpc.CallOption) (last T) {
	for _, o := range opts {
		if found, ok := o.(T); ok {
			last = found
		}
	}
	return last
}
