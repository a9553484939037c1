package compat

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// contextRecorder is a pb.WatchClient that opens no stream.
type contextRecorder chan context.Context

func (r contextRecorder) Watch(ctx context.Context, _ ...grpc.CallOption) (pb.Watch_WatchClient, error) {
	select {
	case r <- ctx:
	default:
	}
	return nil, errors.New("not opened")
}

// This fails if clientv3 changes the context of its watch streams, which would turn resumption off.
func TestWatcherOfClientv3IsRecognized(t *testing.T) {
	recorder := make(contextRecorder, 1)
	watcher := clientv3.NewWatchFromWatchClient(recorder, nil)
	defer watcher.Close()
	watcher.Watch(t.Context(), "key")
	for ctx, want := range map[context.Context]bool{<-recorder: true, t.Context(): false} {
		withDeadline, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		for name, derived := range map[string]context.Context{"a type of its own": struct{ context.Context }{ctx}, "a deadline": withDeadline} {
			if got := IsWatcher(derived); got != want {
				t.Errorf("after an interceptor has added %s to %v: got %t, want %t", name, ctx, got, want)
			}
		}
	}
}

// observedClient returns an official client that never connects, and the calls that its interceptors see.
func observedClient(t *testing.T, onLogin func()) *clientv3.Client {
	unary := func(_ context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ grpc.UnaryInvoker, _ ...grpc.CallOption) error {
		onLogin()
		return nil
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, _ *grpc.ClientConn, _ string, _ grpc.Streamer, _ ...grpc.CallOption) (grpc.ClientStream, error) {
		if desc != LoginOnly {
			return nil, errors.New("the stream has lost its mark")
		}
		return LoggedIn(ctx), nil
	}
	cli, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"unix:unused"}, Username: "user", Password: "password", Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cli.Close() })
	return cli
}

func TestOnlyTheFirstLoginIsCalledByNew(t *testing.T) {
	var calledByNew []bool
	cli := observedClient(t, func() { calledByNew = append(calledByNew, IsFirstLogin()) })
	if _, err := cli.Authenticate(t.Context(), "other", "password"); err != nil || !slices.Equal(calledByNew, []bool{true, false}) {
		t.Errorf("the logins were called by New: %v (%v), want only the first of two", calledByNew, err)
	}
}

func TestClientv3LogsInBeforeItOpensAStream(t *testing.T) {
	logins := 0
	cli := observedClient(t, func() { logins++ })
	if err := LogIn(t.Context(), cli.ActiveConnection()); err != nil || logins != 2 {
		t.Errorf("%d logins (%v), want that of New and one more", logins, err)
	}
}

func TestAllAssumptionsHold(t *testing.T) {
	for range 100 {
		if broken := checkAll(); len(broken) > 0 {
			t.Fatalf("these do not hold: %q", broken)
		}
	}
}
