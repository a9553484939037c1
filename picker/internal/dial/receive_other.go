//go:build !linux

package dial

import (
	"net"
	"time"
)

func kernelLastReceived(net.Conn) (time.Time, bool) { return time.Time{}, false }
