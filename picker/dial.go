package picker

import (
	"context"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
)

// unacknowledged is how long bytes may be on their way until their connection ends. TCP would
// repeat them for minutes, seconds after the network is whole again, and deliver writes that were
// given up. Where clientv3.Config has a DialKeepAliveTime, gRPC puts its timeout in place of this.
const unacknowledged = 2 * time.Second

// Dial is the dialer of gRPC, without the proxy of the environment.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	network := "tcp"
	if path, ok := strings.CutPrefix(address, "unix:"); ok {
		network, address = "unix", strings.TrimPrefix(path, "//")
	}
	return (&net.Dialer{Control: limitUnacknowledged}).DialContext(ctx, network, address)
}

// Dialer makes a gRPC dialer that tells the policy of the connections that are for it. It returns them as they are:
// gRPC needs 32 kB more for each that is not the system's own.
func Dialer(dial func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if m, ours := credentials.ClientHandshakeInfoFromContext(ctx).Attributes.Value(memberKey{}).(*member); ours && err == nil {
			conn = m.dialed(conn)
		}
		return conn, err
	}
}
