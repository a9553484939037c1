package servershim

import "net"

// The simulation in e2e replaces this variable by name, to run the shim without sockets.
var netListen = net.Listen
