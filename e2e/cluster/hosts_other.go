//go:build !linux

package cluster

import (
	"errors"
	"fmt"
)

// NewHosts returns an error on this system, because it needs Linux network namespaces. Use [NewRelays] instead.
func NewHosts() (Network, error) {
	return nil, fmt.Errorf("a network of hosts: %w: it takes Linux; use --network relay", errors.ErrUnsupported)
}
