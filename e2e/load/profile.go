package load

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Profile varies an application's client and workload. The zero value selects the standard workload. In any other
// Profile, the fields get no defaults, so set Deadline, and also TTL if there are leases or locks.
type Profile struct {
	// DialOptions creates the quorumwise client with client.DialOptions instead of client.New.
	DialOptions bool
	// CheckInterval is the argument of client.WithCheckInterval. In a seed, the gateway gets it too.
	CheckInterval time.Duration
	// Interceptors adds gRPC interceptors that behave like an application's tracing middleware.
	Interceptors bool
	// MaxReceive sets clientv3's MaxCallRecvMsgSize, in bytes. Zero keeps clientv3's default.
	MaxReceive int
	// Deadline is the timeout of each call.
	Deadline time.Duration
	// Leases enables the workers that renew leases.
	Leases bool
	// Locks enables the workers that contend for a mutex.
	Locks bool
	// TTL is the TTL of leases and lock sessions, rounded down to whole seconds.
	TTL time.Duration
	// PlainWatches opens all standard watches without WithRequireLeader, which every second one has by default.
	PlainWatches bool

	// Watches is the number of additional watches, which share one stream. The first, the middle and the last one watch
	// [BusyKey], and the others watch [QuietKey].
	Watches int
	// Prefixes makes every second additional watch a prefix watch.
	Prefixes bool
	// PrevKV makes the additional watches ask for previous values.
	PrevKV bool
	// OutsideWatch adds a watch of a prefix outside "/" to the same stream. Its responses are not recorded.
	OutsideWatch bool
	// Target is the ID of the member on which that stream is opened. It is required if Watches is positive. A client
	// with a single connection reconnects at its start until it reaches this member.
	Target uint64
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
