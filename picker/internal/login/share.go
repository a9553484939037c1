package login

import (
	"context"
	"log/slog"
	"slices"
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
	mu      sync.Mutex // Guards flights, and their fields.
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
	waiting []*participant // In their order of arrival.
	sender  *participant   // Who has sent the latest call.
}

// participant is one login of a flight.
type participant struct {
	began    time.Time
	deadline time.Time // Zero if it has none.
	// next has room for its only value: the shared result, or nil if the participant has to send a call.
	next chan *result
}

type result struct {
	reply *pb.AuthenticateResponse
	err   error
}

// outlasts reports whether p has more time left than other.
func (p *participant) outlasts(other *participant) bool {
	return !other.deadline.IsZero() && (p.deadline.IsZero() || p.deadline.After(other.deadline))
}

// Call is an Authenticate call. Send makes it, and fills Reply.
type Call struct {
	Channel *grpc.ClientConn
	Options send.Options
	Request *pb.AuthenticateRequest
	Reply   *pb.AuthenticateResponse
	Send    func() error
	Logger  *slog.Logger // It must not block, and may be nil.
}

// isShareable reports whether we know which client the login is for. The application's own logins may be for others.
func (c Call) isShareable() bool {
	if !c.Options.ForGateway() {
		return compat.IsTokenRefresh()
	}
	return c.Options.Caller != send.UnknownCaller{} && c.Reply != nil
}

// Do sends a login, or gives it the result of an equal one.
func (s *Sharing) Do(ctx context.Context, c Call) error {
	if !c.isShareable() {
		return c.Send()
	}
	key := flightKey{c.Channel, c.Options.Caller, c.Request.GetName(), c.Request.GetPassword(), rpc.LeaderModeOf(ctx)}
	p := &participant{began: time.Now(), next: make(chan *result, 1)}
	p.deadline, _ = ctx.Deadline()
	f := s.join(key, p)
	defer s.leave(key, f, p)
	select {
	case shared := <-p.next:
		if shared != nil {
			if c.Logger != nil {
				c.Logger.Debug("quorumwise: a login has got the result of an equal one that was in flight")
			}
			proto.Merge(c.Reply, shared.reply)
			return shared.err
		}
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}

	defer time.AfterFunc(hedgeAfter, func() { s.leave(key, f, p) }).Stop()
	err := c.Send()
	r := &result{proto.CloneOf(c.Reply), err}
	if gaveUp := err != nil && (ctx.Err() != nil || rpc.EndsLikeAContext(err)); gaveUp {
		return err
	}
	if rpc.IsTransient(err) {
		s.failOverdue(f, r)
	} else {
		s.finish(key, f, r)
	}
	return err
}

// join adds a login to the flight of its key. The first one sends the call.
func (s *Sharing) join(key flightKey, p *participant) *flight {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.flights[key]; f != nil {
		f.waiting = append(f.waiting, p)
		return f
	}
	if s.flights == nil {
		s.flights = make(map[flightKey]*flight)
	}
	s.flights[key] = &flight{sender: p}
	p.next <- nil
	return s.flights[key]
}

// leave removes a login from its flight. If it was the sender, the one with the most time left takes over, or else the
// newest. The oldest would time out too, and under a steady load no login would ever finish.
func (s *Sharing) leave(key flightKey, f *flight, p *participant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.sender != p {
		f.waiting = slices.DeleteFunc(f.waiting, func(other *participant) bool { return other == p })
		return
	}
	if len(f.waiting) == 0 {
		s.endLocked(key, f)
		return
	}
	best := 0
	for i, other := range f.waiting {
		if !f.waiting[best].outlasts(other) {
			best = i
		}
	}
	f.sender = f.waiting[best]
	f.waiting = slices.Delete(f.waiting, best, best+1)
	f.sender.next <- nil
}

// finish gives the waiting logins a result. A later one needs a new call, because that token may just have been rejected.
func (s *Sharing) finish(key flightKey, f *flight, r *result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range f.waiting {
		p.next <- r
	}
	s.endLocked(key, f)
}

// failOverdue takes a transient error, which says only that the sender has run out of time. A waiting login shares it if
// etcd would have timed that out too: it has no deadline, and has waited for the request timeout. The others go on.
func (s *Sharing) failOverdue(f *flight, r *result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var remaining []*participant
	for _, p := range f.waiting {
		if p.deadline.IsZero() && time.Since(p.began) >= rpc.RequestTimeout {
			p.next <- r
		} else {
			remaining = append(remaining, p)
		}
	}
	f.waiting = remaining
}

// endLocked forgets a flight, and so the password.
func (s *Sharing) endLocked(key flightKey, f *flight) {
	f.waiting, f.sender = nil, nil
	if s.flights[key] == f {
		delete(s.flights, key)
	}
}
