package healthsvc

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// Server implements the gRPC health service for one member. It does not check the member itself: package servershim
// does that. Create a Server with [NewServer], register it with [healthpb.RegisterHealthServer] or
// [Server.Intercept], and call [Server.Publish] at least once per [Beat].
//
// The Server has no timer of its own, so the heartbeats stop if the caller of Publish stalls. After one second
// without Publish, new calls get NOT_SERVING for every service except [Live]. All methods are safe for concurrent
// use.
type Server struct {
	healthpb.UnimplementedHealthServer
	stop context.CancelFunc
	done <-chan struct{} // closed by Stop

	mu        sync.Mutex // never held while something is sent
	state     State
	published time.Time
	heartbeat string // the fields of state.Report
	listeners map[*listener]struct{}

	drainPolicy DrainPolicy
	drainLog    *slog.Logger // nil: nothing is logged
	drains      int          // open Watch streams of Drain

	refusalLog rate.Sometimes
}

// Beat is the interval at which [Server.Publish] should be called. The heartbeats of different streams are spread
// over those calls.
const Beat = 20 * time.Millisecond

// maxChanges is to how many listeners one call of Publish tells a change before it is due. To tell
// thousands at once would take the CPU from the quorum checks, which would fail for it: a change again.
const maxChanges = 100

// expiry is how old a state may be to be told: an owner that stands still knows nothing.
const expiry = time.Second

// maxListeners bounds what clients can make of our memory, at about 40 kB for each.
const maxListeners = 10_000

var errStopped = status.Error(codes.Unavailable, "the health server of this member has stopped")

// NewServer returns a server that reports NOT_SERVING for every service except [Live], until [Server.Publish] is
// called.
func NewServer() *Server {
	ctx, cancel := context.WithCancel(context.Background())
	return &Server{stop: cancel, done: ctx.Done(), listeners: make(map[*listener]struct{}),
		refusalLog: rate.Sometimes{Interval: 10 * time.Second}}
}

// Stop ends all Watch streams and fails later calls, with the gRPC code Unavailable. Call it before
// [grpc.Server.GracefulStop], which would otherwise wait for those streams indefinitely.
func (s *Server) Stop() { s.stop() }

// Listeners returns the number of open Watch streams.
func (s *Server) Listeners() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.listeners)
}

// Publish replaces the member's state, and sends the heartbeats that are due. It never blocks on a client.
//
// If the state has changed, each call also notifies up to 100 streams that have no heartbeat due. Later calls notify
// the rest. With one call per [Beat], a change thus reaches 1,000 streams within 200 ms.
func (s *Server) Publish(state State) {
	now := time.Now()
	heartbeat := string(encode(state.Report))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state, s.published, s.heartbeat = state, now, heartbeat
	toldEarly := 0
	for l := range s.listeners {
		changed := state.status(l.service) != l.last || l.service == Quorum && l.heartbeat != heartbeat
		switch {
		case l.service == Quorum && !now.Before(l.next):
			l.next = l.after(now, heartbeatInterval(len(s.listeners)))
			s.tell(l)
		case changed && toldEarly < maxChanges:
			toldEarly++
			s.tell(l)
		}
	}
}

// listener is one Watch stream.
type listener struct {
	service string
	answers chan *healthpb.HealthCheckResponse // holds the newest that was not sent yet
	last    healthpb.HealthCheckResponse_ServingStatus

	// Of etcd.quorum alone.
	heartbeat string        // newest that it was told
	next      time.Time     // when its next heartbeat is due
	phase     time.Duration // random, so that the heartbeats of all are spread over the interval
}

// after is when the heartbeat after one at now is due, at most every later.
func (l *listener) after(now time.Time, every time.Duration) time.Time {
	at := now.Add(-l.phase)
	return now.Add(every - at.Sub(at.Truncate(every))) // and not from at: Truncate leaves the wall clock, which may be set back
}

// tell leaves the present status with l. Callers have mu.
func (s *Server) tell(l *listener) {
	l.last, l.heartbeat = s.state.status(l.service), s.heartbeat
	answer := &healthpb.HealthCheckResponse{Status: l.last}
	if l.service == Quorum {
		answer.ProtoReflect().SetUnknown(appendInterval([]byte(s.heartbeat), heartbeatInterval(len(s.listeners))))
	}
	select {
	case <-l.answers:
	default:
	}
	l.answers <- answer
}

// expire forgets the state if Publish has not been called for long. Callers have mu.
func (s *Server) expire(now time.Time) {
	if now.Sub(s.published) > expiry {
		s.state = State{}
		s.state.Reason = "the shim has just started, or stands still"
		s.heartbeat = string(encode(s.state.Report))
	}
}

// Watch implements [healthpb.HealthServer]. It sends the current status of a service, and then its changes. A Watch
// of [Quorum] also gets heartbeats, and a Watch of [Drain] requests a drain.
func (s *Server) Watch(req *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	l := &listener{service: name(req), answers: make(chan *healthpb.HealthCheckResponse, 1), phase: rand.N(longestInterval)}
	if l.service == Drain {
		end, err := s.beginDrain(callerOf(stream.Context()))
		if err != nil {
			return err
		}
		defer end()
	}
	if err := s.enter(l, stream); err != nil {
		return err
	}
	defer s.leave(l)
	for {
		select {
		case answer := <-l.answers:
			if err := stream.Send(answer); err != nil {
				return err
			}
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-s.done:
			return errStopped
		}
	}
}

func (s *Server) enter(l *listener, stream healthpb.Health_WatchServer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.service != Drain && len(s.listeners) >= maxListeners { // Drains have a limit of their own.
		return status.Errorf(codes.ResourceExhausted, "%d clients listen to this shim already", maxListeners)
	}
	now := time.Now()
	s.expire(now)
	s.listeners[l] = struct{}{}
	l.next = l.after(now, heartbeatInterval(len(s.listeners)))
	s.tell(l)
	return stream.SetHeader(s.state.headers(now))
}

func (s *Server) leave(l *listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.listeners, l)
}

// Check implements [healthpb.HealthServer]. The empty service name means [Serving], and an unknown name fails with
// the gRPC code NotFound.
func (s *Server) Check(ctx context.Context, req *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	service := name(req)
	if !known(service) {
		return nil, status.Errorf(codes.NotFound, "no service of that name: want one of %v", services)
	}
	state, err := s.answer(ctx)
	if err != nil {
		return nil, err
	}
	return &healthpb.HealthCheckResponse{Status: state.status(service)}, nil
}

// List implements [healthpb.HealthServer]. It omits [Drain], which is not for monitors to watch.
func (s *Server) List(ctx context.Context, _ *healthpb.HealthListRequest) (*healthpb.HealthListResponse, error) {
	state, err := s.answer(ctx)
	if err != nil {
		return nil, err
	}
	statuses := make(map[string]*healthpb.HealthCheckResponse, len(services)+1)
	for _, service := range services {
		statuses[service] = &healthpb.HealthCheckResponse{Status: state.status(service)}
	}
	statuses[""] = statuses[Serving]
	return &healthpb.HealthListResponse{Statuses: statuses}, nil
}

// answer returns the state for a unary call, and sets the call's headers.
func (s *Server) answer(ctx context.Context) (State, error) {
	select {
	case <-s.done:
		return State{}, errStopped
	default:
	}
	now := time.Now()
	s.mu.Lock()
	s.expire(now)
	state := s.state
	s.mu.Unlock()
	// This fails only outside a gRPC call, where nobody reads headers.
	_ = grpc.SetHeader(ctx, state.headers(now))
	return state, nil
}

// name is that of the service asked for. The empty one means etcd.serving.
func name(req *healthpb.HealthCheckRequest) string {
	if req.GetService() == "" {
		return Serving
	}
	return req.GetService()
}
