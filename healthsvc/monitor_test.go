package healthsvc

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// watchFrom watches services on the loopback connection that has the given port, until stop is called.
func watchFrom(ctx context.Context, srv *Server, port int, names ...string) (stop func()) {
	ctx, cancel := context.WithCancel(peer.NewContext(ctx, &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv6loopback, Port: port}}))
	publish := func() {
		synctest.Wait()
		state := healthy
		state.Draining = srv.Draining()
		srv.Publish(state)
	}
	for _, name := range names {
		go srv.Watch(&healthpb.HealthCheckRequest{Service: name}, &fakeStream{ctx: ctx})
		publish()
	}
	return func() { cancel(); publish() }
}

func TestMonitorDoesNotKeepADrainAlive(t *testing.T) {
	for name, portStep := range map[string]int{"one connection": 0, "a connection per service": 1} {
		synctest.Test(t, func(t *testing.T) {
			srv, port := NewServer(), 100
			endDrain := watchFrom(t.Context(), srv, 1, Drain)
			list, _ := srv.List(t.Context(), nil)
			for service := range list.GetStatuses() {
				port += portStep
				watchFrom(t.Context(), srv, port, service)
			}
			if !srv.Draining() {
				t.Errorf("%s: the monitor has ended the drain", name)
			}
			if endDrain(); srv.Draining() {
				t.Errorf("%s: the monitor keeps the drain alive", name)
			}
			if watchFrom(t.Context(), srv, 2, Drain); !srv.Draining() {
				t.Errorf("%s: the monitor prevents the next drain", name)
			}
		})
	}
}

func TestMonitorThatReconnectsDoesNotDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := NewServer()
		if watchFrom(t.Context(), srv, 1, append([]string{Drain}, services...)...); srv.Draining() {
			t.Error("the member drains")
		}
	})
}

func TestSecondDrainOutlastsTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := NewServer()
		watchFrom(t.Context(), srv, 3, services...)() // A monitor that has left does not count.
		endFirst := watchFrom(t.Context(), srv, 1, Drain)
		watchFrom(t.Context(), srv, 2, Drain, Quorum, Live)
		if endFirst(); !srv.Draining() {
			t.Error("the second drain has ended too")
		}
	})
}

func TestHoldDrainIsNeverTakenForAMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := make(chan metadata.MD, 1)
		record := func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			headers, _ := metadata.FromIncomingContext(stream.Context())
			sent <- headers
			return next(srv, stream)
		}
		srv := NewServer()
		_ = HoldDrain(t.Context(), serve(t, srv, grpc.StreamInterceptor(record)), func() {}) // It is refused: it has no address.
		watchFrom(t.Context(), srv, 1, services...)
		if watchFrom(metadata.NewIncomingContext(t.Context(), <-sent), srv, 1, Drain); !srv.Draining() {
			t.Error("the member does not drain")
		}
	})
}
