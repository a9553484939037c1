package picker

import (
	"context"
	"net"
	"reflect"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
)

// Dial is the default dialer for members and shims. It connects directly if it can, and otherwise
// through HTTPS_PROXY. While it has no answer, it starts a parallel attempt every two seconds.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	return dial.Default(ctx, address)
}

// Dialer returns a gRPC dialer that makes parallel attempts with connect, as [Dial] does.
func Dialer(connect func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	return dial.Func(connect).Redialing
}

// probeDialer returns the dialer for a policy's checks, given that of its gRPC connection.
func probeDialer(configured dial.Func) dial.Func {
	switch {
	case configured == nil:
		return Dial
	case sameCode(configured, Dial) || sameCode(configured, Dialer(Dial)):
		return configured // It makes parallel attempts already.
	}
	return configured.Redialing
}

func sameCode(a, b dial.Func) bool {
	return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}
