//go:build !linux

package dial

import "net"

// withoutIdleBuffer can save nothing here, because [Observe] has wrapped the socket already.
func withoutIdleBuffer(conn *firstReadConn) net.Conn { return conn }
