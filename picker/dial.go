package picker

import (
	"context"
	"fmt"
	"net"
	"reflect"
	"sync/atomic"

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

// foreignDialers counts the policies whose dialer the application gave directly to gRPC.
var foreignDialers atomic.Int64

// probeDialer returns the dialer for a policy's checks, given that of its gRPC connection, and a
// suffix for [Config.Identity]. The identity does not account for a dialer that was given directly
// to gRPC. Such a dialer may lead anywhere, so its policy must not share checks.
func probeDialer(configured dial.Func) (dialer dial.Func, identitySuffix string) {
	switch {
	case configured == nil:
		return Dial, ""
	case sameCode(configured, Dial) || sameCode(configured, Dialer(Dial)):
		return configured, ""
	}
	return configured.Redialing, fmt.Sprintf(" gRPC dialer %d", foreignDialers.Add(1))
}

func sameCode(a, b dial.Func) bool {
	return reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}
