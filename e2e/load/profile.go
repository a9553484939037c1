package load

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Profile varies the application. The zero value is the standard workload.
type Profile struct {
	DialOptions  bool          // use client.DialOptions instead of client.New
	Interceptors bool          // the application has interceptors of its own
	MaxReceive   int           // clientv3's MaxCallRecvMsgSize
	Deadline     time.Duration // of each call
	Leases       bool          // keep leases
	Locks        bool          // contend for a lock
	TTL          time.Duration // of leases and lock sessions

	// The crowd is a set of watches that share one stream.
	Watches      int    // how many there are
	Prefixes     bool   // every second one watches a prefix
	PrevKV       bool   // they ask for previous values
	OutsideWatch bool   // one more, which is not recorded, watches a prefix outside "/"
	Target       uint64 // the ID of the member at which the stream begins
}

var standardProfile = Profile{Deadline: callTimeout, Leases: true, Locks: true, TTL: LeaseTTL}

// interceptors do what tracing middleware does: they derive contexts, add metadata and wrap streams.
func (p Profile) interceptors() []grpc.DialOption {
	if !p.Interceptors {
		return nil
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(traceCall), grpc.WithChainStreamInterceptor(traceStream)}
}

func traceCall(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return invoke(metadata.AppendToOutgoingContext(ctx, "trace", method), method, req, reply, cc, opts...)
}

func traceStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(metadata.AppendToOutgoingContext(ctx, "trace", method), desc, cc, method, opts...)
	if err != nil {
		return nil, err
	}
	return struct{ grpc.ClientStream }{stream}, nil
}
