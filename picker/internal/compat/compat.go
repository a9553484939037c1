// Package compat is for the picker, and holds its assumptions about the internals of clientv3, which offers no API for
// them. [Check] tries each assumption when the program runs, so that a feature can step aside if one fails.
package compat

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// TargetPrefix begins the target of clientv3's channels. The address of the client follows.
const TargetPrefix = "etcd-endpoints://"

// IsFirstLogin reports whether the current call is the login of clientv3.New.
func IsFirstLogin() bool { return calledBy("New") }

// IsTokenRefresh reports whether the current call is a login with which clientv3 fetches its own token.
func IsTokenRefresh() bool { return calledBy("(*Client).getToken") }

// IsTargetedDial reports whether the channel that is being made is for calls to one endpoint, such as Status.
func IsTargetedDial() bool {
	targeted := calledBy("(*Client).Dial")
	if isChecking() {
		checkSawDial.Store(targeted)
	}
	return targeted
}

// calledBy reports whether a function of clientv3 is on the call stack.
func calledBy(function string) bool { return isOnStack("go.etcd.io/etcd/client/v3." + function) }

func isOnStack(function string) bool {
	const depth = 128 // This leaves room for the application's interceptors.
	var callers [depth]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if strings.HasSuffix(frame.Function, function) {
			return true
		}
	}
	return false
}

// IsWatcher reports whether a stream belongs to a clientv3.Watcher. Other callers expect to
// see their stream break. The call stack tells if an interceptor has hidden the context.
func IsWatcher(ctx context.Context) bool {
	return hasWatcherContext(ctx) || calledBy("(*watchGRPCStream).openWatchClient")
}

// hasWatcherContext relies on a Watcher's context having no deadline, but returning the Unix epoch for it. If an
// interceptor has added one, the description of the context still begins with the Watcher's type.
func hasWatcherContext(ctx context.Context) bool {
	if deadline, ok := ctx.Deadline(); !ok && deadline.Equal(time.Unix(0, 0)) {
		return true
	}
	described, ok := ctx.(fmt.Stringer)
	return ok && strings.HasPrefix(described.String(), "*clientv3.valCtx")
}

// IsForwardedClientv3 reports whether the gateway forwards the call for clientv3, which names its version in each call.
func IsForwardedClientv3(ctx context.Context) bool {
	md, _ := metadata.FromOutgoingContext(ctx)
	return len(md[rpctypes.MetadataClientAPIVersionKey]) > 0
}

// LoginOnly marks a stream that is not to be opened. The stream interceptor returns [LoggedIn] for it.
var LoginOnly = &grpc.StreamDesc{StreamName: "Watch", ClientStreams: true, ServerStreams: true}

// LoggedIn returns a stream that has ended well, so that the interceptors before ours record no failure.
func LoggedIn(ctx context.Context) grpc.ClientStream { return endedStream{ctx} }

type endedStream struct{ ctx context.Context }

func (endedStream) Header() (metadata.MD, error) { return nil, nil }
func (endedStream) Trailer() metadata.MD         { return nil }
func (endedStream) CloseSend() error             { return nil }
func (s endedStream) Context() context.Context   { return s.ctx }
func (endedStream) SendMsg(any) error            { return io.EOF }
func (endedStream) RecvMsg(any) error            { return io.EOF }

// LogIn has clientv3 fetch a new token, which it does before it opens any stream.
func LogIn(ctx context.Context, conn grpc.ClientConnInterface) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := conn.NewStream(ctx, LoginOnly, pb.Watch_Watch_FullMethodName)
	if err == nil && s.CloseSend() == nil {
		_ = s.RecvMsg(&pb.WatchResponse{}) // An interceptor learns of the end here.
	}
	return err
}
