package inflight

import (
	"context"

	"google.golang.org/grpc/stats"
)

// Response says whether a member has begun to respond to a call. etcd sends the headers when the first message is ready,
// which on a slow link is long before all of that message has arrived.
type Response int32

const (
	// Unobserved means that the call's channel has no [ResponseObserver], because it was made without picker.Config.Bind.
	Unobserved Response = iota
	// Awaited means that no part of the response has arrived.
	Awaited
	// Begun means that the headers have arrived.
	Begun
)

// NoteHeaders records that the response has begun.
func (c *Call) NoteHeaders() { c.response.Store(int32(Begun)) }

// ResponseObserver keeps the [Response] of each call up to date. A stats handler is gRPC's only hook that sees the headers
// of a unary call before the call ends.
type ResponseObserver struct{}

// TagRPC implements stats.Handler. gRPC calls it before each send.
func (ResponseObserver) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	if c, tracked := CallOf(ctx); tracked {
		c.response.Store(int32(Awaited))
	}
	return ctx
}

// HandleRPC implements stats.Handler.
func (ResponseObserver) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if _, isHeader := event.(*stats.InHeader); !isHeader {
		return
	}
	if c, tracked := CallOf(ctx); tracked {
		c.NoteHeaders()
	}
}

// TagConn implements stats.Handler.
func (ResponseObserver) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	return ctx
}

// HandleConn implements stats.Handler.
func (ResponseObserver) HandleConn(context.Context, stats.ConnStats) {}
