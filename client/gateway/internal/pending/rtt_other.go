//go:build !linux

package pending

import (
	"net"
	"time"
)

// kernelRTT is implemented only for Linux, where a socket unit makes new calls wait for the end of a stop.
func kernelRTT(net.Conn) (rtt time.Duration, known bool) { return 0, false }
