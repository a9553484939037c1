package gateway

import (
	"context"
	"net"

	"github.com/quorumwise/quorumwise/picker"
)

// The simulation in e2e replaces these variables by name, to run the gateway without sockets.
var (
	netListen = net.Listen
	// dialerBeside returns the dialer of the host that a listener is at.
	dialerBeside = func(net.Listener) func(context.Context, string) (net.Conn, error) { return picker.Dial }
)
