package forward

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
	"github.com/quorumwise/quorumwise/client/gateway/internal/pending"
	"github.com/quorumwise/quorumwise/picker"
)

// maxLogins is how many logins of a connection are remembered. A stream is usually opened with the latest.
const maxLogins = 16

// connection is what the calls of one client share. Handlers find it as the local address of their call, which both
// gRPC and net/http pass on unchanged.
type connection struct {
	net.Addr
	open       context.Context // It ends when the connection is closed.
	remote     net.Addr
	calls      openCalls
	memory     *memory.Client
	largeLists atomic.Int32           // The streamed ones that are open.
	logins     atomic.Pointer[logins] // The connections of one JSON client share them, see [tokenIndex].

	manyCallsWarning rate.Sometimes
}

// trackedConn is a client's connection, and its [memory.Connection].
type trackedConn struct {
	net.Conn
	config  *Config
	local   *connection
	onClose context.CancelFunc
	written atomic.Int64
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

// Read implements net.Conn.
func (c *trackedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.config.memory.Arrivals.NoteRead(n)
	return n, err
}

// maxWrite divides a long write, so that a client which reads it slowly does not look like one that has stopped.
const maxWrite = 64 << 10

// Write implements net.Conn.
func (c *trackedConn) Write(p []byte) (written int, err error) {
	for part := range slices.Chunk(p, maxWrite) {
		n, err := c.Conn.Write(part)
		written += n
		c.written.Add(int64(n))
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// Taken implements [memory.Connection]. It asks the kernel where it can, because a write that has filled the socket's buffer
// returns only after megabytes have been read.
func (c *trackedConn) Taken() memory.Bytes {
	if acknowledged, isKnown := acknowledgedBytes(socketOf(c.Conn)); isKnown {
		return acknowledged
	}
	return memory.Bytes(c.written.Load())
}

// socketOf takes TLS and other wrappers off a connection.
func socketOf(conn net.Conn) net.Conn {
	if wrapper, isWrapper := conn.(interface{ NetConn() net.Conn }); isWrapper {
		return socketOf(wrapper.NetConn())
	}
	return conn
}

// Evict implements [memory.Connection].
func (c *trackedConn) Evict(unread memory.Bytes) {
	c.config.noteEviction(c.RemoteAddr(), unread)
	c.onClose()
	_ = c.SetDeadline(time.Unix(1, 0)) // Its server closes it. Close itself can block with TLS.
}

// LocalAddr implements net.Conn.
func (c *trackedConn) LocalAddr() net.Addr { return c.local }

// Count prepares a connection for the server, which counts its calls and its memory, and notes its logins.
func (s *Server) Count(conn net.Conn) net.Conn {
	open, onClose := context.WithCancel(context.Background())
	local := &connection{Addr: conn.LocalAddr(), open: open, remote: conn.RemoteAddr(), manyCallsWarning: rate.Sometimes{Interval: manyCallsInterval}}
	local.logins.Store(&logins{})
	tracked := &trackedConn{Conn: conn, config: &s.config, local: local, onClose: onClose}
	local.memory = memory.NewClient(tracked)
	return tracked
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
