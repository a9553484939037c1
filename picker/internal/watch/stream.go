// Package watch keeps a watch stream alive across members. It does the I/O for package resume.
package watch

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/resume"
	"github.com/quorumwise/quorumwise/picker/internal/route"
)

// Interceptor is what the watch streams of one client share.
type Interceptor struct {
	refused refusals
}

// Intercept is the grpc.StreamClientInterceptor for watch streams.
func (w *Interceptor) Intercept(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if desc == compat.LoginOnly {
		return nil, compat.ErrLoggedIn
	}
	opener := func(ctx context.Context) (grpc.ClientStream, error) { return open(ctx, desc, cc, method, opts...) }
	if !compat.IsWatcher(ctx) {
		s, err := route.OpenStream(ctx, method, nil, opener)
		if err != nil {
			return nil, err
		}
		return &rawWatchStream{Stream: s, refused: &w.refused}, nil
	}
	s := &watchStream{
		ctx: ctx, conn: cc, refused: &w.refused, session: resume.NewSession(),
		open: opener,
		retry: backoff.NewExponentialBackOff(backoff.WithInitialInterval(time.Millisecond),
			backoff.WithMaxInterval(100*time.Millisecond), backoff.WithMaxElapsedTime(0)),
	}
	var err error
	if s.current, err = s.openAttempt(); err != nil {
		return nil, err
	}
	s.current.start()
	return s, nil
}

// watchStream is what clientv3 takes for one watch stream. When the gRPC stream behind it breaks,
// it opens another one and resumes the watches there. Package resume explains why and how.
type watchStream struct {
	ctx     context.Context
	conn    grpc.ClientConnInterface // Calls on it pass clientv3's interceptors, which renew the token.
	open    route.Opener
	refused *refusals
	retry   backoff.BackOff // Only RecvMsg uses it.

	mu      sync.Mutex
	session *resume.Session
	current *attempt // Only RecvMsg writes it, and so may read it without the lock.
}

// errResumeInClient makes clientv3 resume the watches itself, from the last events that it saw.
var errResumeInClient = status.Error(codes.Unavailable, "quorumwise: the watch stream must be reopened")

// withSession runs f under the lock, and has the requests sent that result from it.
func (s *watchStream) withSession(f func(*resume.Session)) {
	s.mu.Lock()
	f(s.session)
	pending, attempt := s.session.HasRequests(), s.current
	s.mu.Unlock()
	if pending {
		offer(attempt.requests, struct{}{})
	}
}

// SendMsg implements grpc.ClientStream. RecvMsg reports a failure to send.
func (s *watchStream) SendMsg(m any) error {
	request, ok := m.(*pb.WatchRequest)
	if !ok {
		return fmt.Errorf("quorumwise: cannot send a %T on a watch stream", m)
	}
	s.withSession(func(session *resume.Session) { session.OnRequest(time.Now(), request) })
	return nil
}

// RecvMsg implements grpc.ClientStream.
func (s *watchStream) RecvMsg(m any) error {
	response, ok := m.(*pb.WatchResponse)
	if !ok {
		return fmt.Errorf("quorumwise: cannot receive a %T from a watch stream", m)
	}
	for {
		err := s.current.receive(response)
		if err == nil {
			return nil
		}
		s.current.stop()
		if err := s.reopen(err); err != nil {
			return err
		}
	}
}

// reopen replaces a stream that ended with err, or returns the error for clientv3.
func (s *watchStream) reopen(err error) error {
	if time.Since(s.current.opened) > time.Second {
		s.retry.Reset()
	}
	for canReopen(err) && s.resumable() {
		if !route.Pause(s.ctx, s.retry) {
			return status.FromContextError(s.ctx.Err()).Err()
		}
		if err == errTokenRefused && compat.LogIn(s.ctx, s.conn) != nil {
			return errResumeInClient
		}
		err = s.tryReopen()
	}
	return err
}

func (s *watchStream) tryReopen() error {
	if err := s.prepareResume(); err != nil {
		return err
	}
	checked := time.Now()
	next, err := s.openAttempt()
	if err != nil {
		return err
	}
	if time.Since(checked) > historyCheckLifetime {
		next.stop()
		return errCheckAgain
	}
	s.withSession(func(session *resume.Session) {
		session.Reopen()
		s.current = next
	})
	next.start()
	return nil
}

// canReopen reports whether another stream may succeed after err. It follows clientv3, which ends
// the watches that require a leader when their member has none.
func canReopen(err error) bool {
	code := status.Code(err)
	return (code == codes.Unavailable || code == codes.Internal) && err != errResumeInClient && !isNoLeader(err)
}

func isNoLeader(err error) bool { return rpctypes.Error(err) == rpctypes.ErrNoLeader }

func (s *watchStream) resumable() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.Resumable()
}

func (s *watchStream) grpcStream() grpc.ClientStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current.stream
}

// Header implements grpc.ClientStream.
func (s *watchStream) Header() (metadata.MD, error) { return s.grpcStream().Header() }

// Trailer implements grpc.ClientStream.
func (s *watchStream) Trailer() metadata.MD { return s.grpcStream().Trailer() }

// Context implements grpc.ClientStream.
func (s *watchStream) Context() context.Context { return s.ctx }

// CloseSend implements grpc.ClientStream. The stream stays open for the session's own requests;
// etcd would keep sending events either way.
func (s *watchStream) CloseSend() error { return nil }
