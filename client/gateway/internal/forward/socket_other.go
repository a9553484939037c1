//go:build !linux

package forward

import (
	"net"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// acknowledgedBytes is implemented only for Linux.
func acknowledgedBytes(net.Conn) (bytes memory.Bytes, isKnown bool) { return 0, false }
