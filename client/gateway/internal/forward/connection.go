package forward

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/quorumwise/quorumwise/client/gateway/internal/pending"
	"github.com/quorumwise/quorumwise/picker"
)

// maxLogins is how many logins of a connection are remembered. A stream is usually opened with the latest.
const maxLogins = 16

// connection is what the calls of one client share. Handlers find it as the local address of their call, which both
// gRPC and net/http pass on unchanged.
type connection struct {
	net.Addr
	open   context.Context // It ends when the connection is closed.
	remote net.Addr
	calls  openCalls
	logins atomic.Pointer[logins] // The connections of one JSON client share them, see [tokenIndex].
	// unreadBytes is the size of the large responses that wait for the client, see [maxUnreadBytes].
	unreadBytes atomic.Int64

	manyCallsWarning rate.Sometimes
	unreadWarning    sync.Once
}

// trackedConn is a client's connection.
type trackedConn struct {
	net.Conn
	local   *connection
	onClose context.CancelFunc
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

// LocalAddr implements net.Conn.
func (c *trackedConn) LocalAddr() net.Addr { return c.local }

// Count prepares a connection for the server, which counts its calls and its unread responses, and notes its logins.
func (s *Server) Count(conn net.Conn) net.Conn {
	open, onClose := context.WithCancel(context.Background())
	local := &connection{Addr: conn.LocalAddr(), open: open, remote: conn.RemoteAddr(), manyCallsWarning: rate.Sometimes{Interval: manyCallsInterval}}
	local.logins.Store(&logins{})
	return &trackedConn{Conn: conn, local: local, onClose: onClose}
}

func connectionOf(ctx context.Context) *connection {
	client, _ := peer.FromContext(ctx)
	return client.LocalAddr.(*connection)
}

type login struct{ user, token string }

// logins are the latest of one caller. Clients that share a connection, as behind a proxy, count as one.
// No token ever passes to another caller, or to another user.
type logins struct {
	mu      sync.Mutex
	recent  []login // Newest first.
	refused bool    // A password has been wrong since.
	// next is closed at the next successful login. It is nil unless a stream has asked for it.
	next chan struct{}
	// interruptedAt is the newest revision at which a watch stream of the caller was ended, usually to make it log in.
	interruptedAt int64
}

func (l *logins) noteSuccess(newest login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent, l.refused = slices.Insert(l.recent[:min(len(l.recent), maxLogins-1)], 0, newest), false
	if l.next != nil {
		close(l.next)
		l.next = nil
	}
}

func (l *logins) noteFailure(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refused = l.refused || rpctypes.Error(err) == rpctypes.ErrAuthFailed
}

// find returns the newest login that matches, or the zero value.
func (l *logins) find(matches func(login) bool) login {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.recent, matches); i >= 0 {
		return l.recent[i]
	}
	return login{}
}

// UserOf returns the user whose login has returned the token, or "".
func (l *logins) UserOf(token string) string {
	return l.find(func(known login) bool { return known.token == token }).user
}

// NewestToken returns the token from the latest login of the user, or "".
func (l *logins) NewestToken(user string) string {
	return l.find(func(known login) bool { return known.user == user }).token
}

// NextLogin returns a channel that is closed when a further login has succeeded.
func (l *logins) NextLogin() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = make(chan struct{})
	}
	return l.next
}

// CanLogIn reports whether the latest login has succeeded.
func (l *logins) CanLogIn() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.recent) > 0 && !l.refused
}

// NoteInterruption records the revision at which the picker has ended a watch stream for the caller to resume.
func (l *logins) NoteInterruption(revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.interruptedAt = max(l.interruptedAt, revision)
}

// InterruptedAt returns the highest such revision, or zero.
func (l *logins) InterruptedAt() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.interruptedAt
}

// caller is the call option from which the picker learns about the client of a call.
type caller struct {
	grpc.EmptyCallOption
	*logins
	work *pending.Work
}

func (c *Config) callerOf(ctx context.Context) picker.Caller {
	return caller{logins: connectionOf(ctx).logins.Load(), work: c.work}
}

// AtStop lets a watch stream tell its client where to resume, see [pending.Work.AtStop].
func (c caller) AtStop(prepare func()) (cancel func() bool) { return c.work.AtStop(prepare) }
