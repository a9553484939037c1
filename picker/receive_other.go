//go:build !linux

package picker

import (
	"net"
	"time"
)

func kernelLastReceived(net.Conn) (time.Time, bool) { return time.Time{}, false }
