package picker

import (
	"context"
	"net"
	"reflect"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
)

// Dial is the default dialer for members and shims, for use with grpc.WithContextDialer. As gRPC does, it uses only
// the proxy in HTTPS_PROXY if that applies to the address, and otherwise connects directly. While an attempt hangs, Dial starts
// another in parallel every two seconds, so that it connects soon after a partition has healed.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	return dial.Default(ctx, address)
}

// Dialer wraps a custom dialer for use with grpc.WithContextDialer. The result calls connect again every two seconds,
// in parallel, until one of the attempts succeeds or fails.
func Dialer(connect func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	return dial.Func(connect).Redialing
}

// dialerOrDefault returns the dialer of a channel, or [Dial] if it has none.
func dialerOrDefault(configured dial.Func) dial.Func {
	if configured == nil {
		return Dial
	}
	return configured
}

// probeDialer returns the dialer for discovery and the prober, given that of the channel. It is the same dialer, but
// always makes parallel attempts.
func probeDialer(configured dial.Func) dial.Func {
	switch {
	case configured == nil:
		return Dial
	case sameCode(configured, Dial) || sameCode(configured, Dialer(Dial)):
		return configured // It makes parallel attempts already.
	}
	return configured.Redialing
}

// sameCode reports whether two functions have the same code. Closures of one function literal do, whatever they have captured.
func sameCode(a, b dial.Func) bool {
	return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}
