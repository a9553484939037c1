package healthsvc

import (
	"context"
	"errors"
	"net"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
)

// serve runs a gRPC server until the test ends, and returns a connection to it.
func serve(t *testing.T, srv healthpb.HealthServer, opts ...grpc.ServerOption) *grpc.ClientConn {
	lis := ListenInMemory()
	gs := grpc.NewServer(opts...)
	healthpb.RegisterHealthServer(gs, srv)
	go gs.Serve(lis)
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }
	conn, err := grpc.NewClient("passthrough:", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); gs.Stop(); synctest.Wait() })
	return conn
}

var healthy = State{
	Report:  membership.Report{Cluster: 1, Member: 1 << 63, Leader: 3, Term: 4, Quorum: true, Alarms: []string{"NOSPACE"}},
	Serving: true, Read: true,
}

func TestFollowGetsHeartbeatsAndChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := NewServer()
		conn := serve(t, srv)
		ctx, cancel := context.WithCancel(t.Context())
		var got []membership.Report
		ended := make(chan error)
		go func() {
			ended <- Follow(ctx, conn, func(r membership.Report, interval time.Duration) {
				if interval != 100*time.Millisecond {
					t.Errorf("interval %v", interval)
				}
				got = append(got, r)
			})
		}()
		synctest.Wait()
		if len(got) != 1 || got[0].Quorum || got[0].Reason == "" {
			t.Fatalf("before the shim knows anything: %+v", got)
		}
		publish := func(s State, d time.Duration) int {
			got = nil
			for ; d > 0; d -= Beat {
				srv.Publish(s)
				time.Sleep(Beat)
			}
			synctest.Wait()
			return len(got)
		}
		publish(healthy, Beat)
		if len(got) == 0 || !reflect.DeepEqual(got[0], healthy.Report) {
			t.Fatalf("got %+v, want %+v", got, healthy.Report)
		}
		if n := publish(healthy, time.Second); n != 10 {
			t.Errorf("%d heartbeats in a second, want 10", n)
		}
		lost := healthy
		lost.Quorum, lost.Draining, lost.Learner, lost.Reason = false, true, true, "the member knows no leader"
		if publish(lost, Beat); len(got) == 0 || !reflect.DeepEqual(got[0], lost.Report) {
			t.Errorf("a change came as %+v, want at once %+v", got, lost.Report)
		}
		got = nil
		time.Sleep(time.Minute)
		if synctest.Wait(); len(got) != 0 {
			t.Error("heartbeats though nobody publishes")
		}
		cancel()
		if err := <-ended; status.Code(err) != codes.Canceled {
			t.Error(err)
		}
	})
}

func TestFollowOfOthersIsErrNoShim(t *testing.T) {
	for name, srv := range map[string]healthpb.HealthServer{
		"no health service":    healthpb.UnimplementedHealthServer{},
		"a health service":     health.NewServer(),
		"etcd.quorum of other": func() healthpb.HealthServer { s := health.NewServer(); s.SetServingStatus(Quorum, 1); return s }(),
	} {
		synctest.Test(t, func(t *testing.T) {
			conn := serve(t, srv)
			err := Follow(t.Context(), conn, func(membership.Report, time.Duration) { t.Error("a heartbeat") })
			if !errors.Is(err, ErrNoShim) {
				t.Errorf("%s: Follow: %v", name, err)
			}
			if _, err := Ask(t.Context(), conn); name != "etcd.quorum of other" && !errors.Is(err, ErrNoShim) {
				t.Errorf("%s: Ask: %v", name, err)
			}
		})
	}
}

func TestHeartbeatsOfManyAreRarerAndSpread(t *testing.T) {
	for listeners, want := range map[int]time.Duration{
		1: 100 * time.Millisecond, 100: 100 * time.Millisecond, 101: 200 * time.Millisecond,
		500: 500 * time.Millisecond, 501: time.Second, 9999: time.Second,
	} {
		if got := heartbeatInterval(listeners); got != want {
			t.Errorf("%d listeners: %v, want %v", listeners, got, want)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		srv := NewServer()
		srv.Publish(healthy)
		ctx, cancel := context.WithCancel(t.Context())
		sent := make(chan struct{}, 1e5)
		for range 2000 {
			go srv.Watch(&healthpb.HealthCheckRequest{Service: Quorum}, &fakeStream{ctx: ctx, sent: sent})
		}
		for at := range 100 {
			synctest.Wait()
			n := len(sent)
			for len(sent) > 0 {
				<-sent
			}
			if at > 60 && (n < 10 || n > 90) { // 40 on average
				t.Errorf("%d of 2000 heartbeats within %v", n, Beat)
			}
			time.Sleep(Beat)
			srv.Publish(healthy)
		}
		lost := healthy
		lost.Quorum, lost.Reason = false, "lost"
		told := 0
		for beats := 0; told < 2000; beats++ {
			srv.Publish(lost)
			synctest.Wait()
			if n := len(sent) - told; n > maxChanges+90 || beats > 20 {
				t.Fatalf("a change was told to %d in call %d of Publish, to %d so far", n, beats, len(sent))
			}
			told = len(sent)
			time.Sleep(Beat)
		}
		cancel()
		synctest.Wait()
		if srv.Listeners() != 0 {
			t.Error("listeners stay")
		}
	})
}

// Else nobody gets a heartbeat for as long as the clock is set back, as after a boot.
func TestHeartbeatsDoNotFollowTheWallClock(t *testing.T) {
	l := listener{phase: 300 * time.Millisecond}
	if next := l.after(time.Now(), time.Second); next == next.Round(0) { // which has no monotonic part
		t.Errorf("the next heartbeat is due by the wall clock, at %v", next)
	}
}

func TestClientsThatNeverReadDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := NewServer()
		ctx, cancel := context.WithCancel(t.Context())
		for range 20 {
			go srv.Watch(&healthpb.HealthCheckRequest{Service: Quorum}, &fakeStream{ctx: ctx})
		}
		synctest.Wait()
		began := time.Now()
		for i := range 100 {
			s := healthy
			s.Quorum = i%2 == 0
			srv.Publish(s)
			synctest.Wait()
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("Publish waited %v", took)
		}
		srv.Stop()
		cancel()
		synctest.Wait()
	})
}

// fakeStream counts what is sent to it, and blocks as a client does that never reads if sent is nil.
type fakeStream struct {
	grpc.ServerStream
	ctx  context.Context
	sent chan struct{}
}

func (f *fakeStream) Context() context.Context    { return f.ctx }
func (f *fakeStream) SetHeader(metadata.MD) error { return nil }
func (f *fakeStream) Send(*healthpb.HealthCheckResponse) error {
	select {
	case f.sent <- struct{}{}:
		return nil
	case <-f.ctx.Done():
		return f.ctx.Err()
	}
}
