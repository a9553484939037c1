package forward

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// These are the pauses between two checks. A late NOT_SERVING only lets calls wait, but a late SERVING makes them fail.
const servingInterval, notServingInterval = time.Second, 100 * time.Millisecond

// pollTimeout ends a check that no member answers, before the picker would fail it.
const pollTimeout = 5 * time.Second

var errChecksRefused = errors.New("the members refuse the gateway's own health checks")

// healthMonitor answers all health streams of the empty service name from one series of checks, so that their number costs
// the members nothing. It makes no check while there is no such stream.
type healthMonitor struct {
	channel grpc.ClientConnInterface

	mu      sync.Mutex // Guards the fields below.
	streams int
	poller  *healthPoller // The first stream starts it, and the last one stops it.
}

// watch sends the status and its changes, until the stream ends or the result is errChecksRefused.
func (m *healthMonitor) watch(s grpc.ServerStream) error {
	poller := m.join()
	defer m.leave()
	sent := healthpb.HealthCheckResponse_UNKNOWN
	for {
		state := poller.state.Load()
		if state.refused {
			return errChecksRefused
		}
		if state.status != sent {
			sent = state.status
			if err := s.SendMsg(&healthpb.HealthCheckResponse{Status: sent}); err != nil {
				return err
			}
		}
		select {
		case <-state.replaced:
		case <-s.Context().Done():
			return status.FromContextError(s.Context().Err()).Err()
		}
	}
}

func (m *healthMonitor) join() *healthPoller {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.streams++; m.streams == 1 {
		m.poller = startHealthPoller(m.channel)
	}
	return m.poller
}

func (m *healthMonitor) leave() {
	m.mu.Lock()
	m.streams--
	poller, wasLast := m.poller, m.streams == 0
	m.mu.Unlock()
	if wasLast {
		poller.cancel()
		poller.running.Wait()
	}
}

// healthState is the result of the latest check. It is immutable.
type healthState struct {
	status   healthpb.HealthCheckResponse_ServingStatus // It is UNKNOWN until the first check has ended.
	refused  bool                                       // The members have answered with an error.
	replaced chan struct{}                              // It is closed when a check has another result.
}

// healthPoller is the goroutine that makes the checks.
type healthPoller struct {
	state   atomic.Pointer[healthState]
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func startHealthPoller(channel grpc.ClientConnInterface) *healthPoller {
	ctx, cancel := context.WithCancel(context.Background())
	p := &healthPoller{cancel: cancel}
	p.state.Store(&healthState{replaced: make(chan struct{})})
	p.running.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-time.After(p.poll(ctx, channel)):
			case <-ctx.Done():
			}
		}
	})
	return p
}

// poll makes one check, and returns the pause before the next. If no member is connected, the status is NOT_SERVING.
// Ending the streams instead would make gRPC's clients back off for up to two minutes.
func (p *healthPoller) poll(ctx context.Context, channel grpc.ClientConnInterface) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	response, err := checkServing(ctx, channel)
	if ctx.Err() != nil {
		return 0 // In a stall the status stays, so that the client's calls wait as they would at a member.
	}
	current, pause := healthpb.HealthCheckResponse_NOT_SERVING, notServingInterval
	if response.GetStatus() == healthpb.HealthCheckResponse_SERVING {
		current, pause = healthpb.HealthCheckResponse_SERVING, servingInterval
	}
	refused := err != nil && status.Code(err) != codes.Unavailable
	if last := p.state.Load(); last.status != current || last.refused != refused {
		p.state.Store(&healthState{status: current, refused: refused, replaced: make(chan struct{})})
		close(last.replaced)
	}
	return pause
}
