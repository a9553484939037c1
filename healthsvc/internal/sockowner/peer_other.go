//go:build !linux

package sockowner

import (
	"errors"
	"net/netip"
)

// OfPeer fails on systems other than Linux.
func OfPeer(local, peer netip.AddrPort) (UID, error) {
	return 0, errors.New("finding the owner of a socket needs Linux")
}
