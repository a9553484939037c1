package login

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/compat"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// hedgeAfter is how long logins wait for another caller's call before one more of them is sent. One that hangs, as behind
// a proxy, must not hold up all later ones.
const hedgeAfter = 2 * time.Second

// Sharing lets the concurrent logins of one client share a call. clientv3 logs in once for each call that is rejected, and we
// send all writes to one member. A leader that does not know the token would so cost the cluster a bcrypt for each writer.
//
// The zero value is ready for use, and it is safe for concurrent use.
type Sharing struct {
	mu      sync.Mutex // Guards flights, and the number of callers of each.
	flights map[flightKey]*flight
}

// flightKey is equal for the logins that may share a call.
type flightKey struct {
	channel        *grpc.ClientConn
	caller         send.Caller // Nil in the library.
	name, password string
	leaderMode     rpc.LeaderMode
}

// flight is a set of concurrent logins. Each call is sent by one of their callers, with its own context and options, so a
// login that is alone is sent unchanged.
type flight struct {
	callers int
	turn    chan struct{} // Whoever takes the value from it sends a call.

	finish sync.Once
	done   chan struct{} // It is closed when reply and err are set.
	reply  *pb.AuthenticateResponse
	err    error
}

// Call is an Authenticate call. Send makes it, and fills Reply.
type Call struct {
	Channel *grpc.ClientConn
	Caller  send.Caller // Nil in the library.
	Request *pb.AuthenticateRequest
	Reply   *pb.AuthenticateResponse
	Send    func() error
}

// isShareable reports whether we know which client the login is for. The application's own logins may be for others.
func (c Call) isShareable() bool {
	if c.Caller == nil {
		return compat.IsTokenRefresh()
	}
	return c.Caller != send.UnknownCaller{} && c.Reply != nil
}

// Do sends a login, or gives it the result of an equal one.
func (s *Sharing) Do(ctx context.Context, c Call) error {
	if !c.isShareable() {
		return c.Send()
	}
	key := flightKey{c.Channel, c.Caller, c.Request.GetName(), c.Request.GetPassword(), rpc.LeaderModeOf(ctx)}
	f := s.join(key)
	defer s.leave(key, f)
	select {
	case <-f.done:
		proto.Merge(c.Reply, f.reply)
		return f.err
	case <-f.turn:
		return f.send(c)
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// send makes a call for the flight. If its caller gives up, another one takes over.
func (f *flight) send(c Call) error {
	passTurn := sync.OnceFunc(func() { f.turn <- struct{}{} })
	defer time.AfterFunc(hedgeAfter, passTurn).Stop()
	err := c.Send()
	if rpc.EndsLikeAContext(err) {
		passTurn()
		return err
	}
	f.finish.Do(func() {
		f.reply, f.err = proto.CloneOf(c.Reply), err
		close(f.done)
	})
	return err
}

func (f *flight) isDone() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}

// join never returns a flight that has its result, because that token may be the one that was just rejected.
func (s *Sharing) join(key flightKey) *flight {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flights == nil {
		s.flights = make(map[flightKey]*flight)
	}
	f := s.flights[key]
	if f == nil || f.isDone() {
		f = &flight{turn: make(chan struct{}, 1), done: make(chan struct{})}
		f.turn <- struct{}{}
		s.flights[key] = f
	}
	f.callers++
	return f
}

// leave forgets the flight with its last caller, and so the password.
func (s *Sharing) leave(key flightKey, f *flight) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.callers--; f.callers == 0 && s.flights[key] == f {
		delete(s.flights, key)
	}
}
