//go:build !linux

package relay

import "net"

// limitRetransmissions does nothing, because only Linux has TCP_USER_TIMEOUT.
func limitRetransmissions(net.Conn) {}
