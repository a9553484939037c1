package send

import (
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
)

// Options is a call option for callers that need more than clientv3 does. The zero value is for clientv3.
type Options struct {
	grpc.EmptyCallOption
	// MonotonicReads keeps a read that a member answers by itself from being older than an earlier response, and any read
	// from showing an old raft term.
	MonotonicReads bool
	// RetryUnavailable repeats reads that fail as unavailable and calls that found no connection. clientv3 does that by itself.
	RetryUnavailable bool
	// Leases, unless it is nil, extends RetryUnavailable to the grants and revocations that are safe to repeat.
	Leases *GeneratedLeases
	// FailWithoutMembers ends a stream that waits for a connection, once no member has had one for a while.
	FailWithoutMembers bool
	// TryOtherMembers offers a request whose token one member has not known to each of the others.
	TryOtherMembers bool
}

// OptionsOf returns the [Options] among those of a call, or the zero value.
func OptionsOf(opts []grpc.CallOption) Options { return lastOption[Options](opts) }

// Caller is a call option with what the gateway knows about its client. The gateway keeps no
// passwords, but it sees the logins on the client's connection. The values for one client are equal.
type Caller interface {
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

// CallerOf returns nil unless the call is made for a client of the gateway.
func CallerOf(opts []grpc.CallOption) Caller { return lastOption[Caller](opts) }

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
