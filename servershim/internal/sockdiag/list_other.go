//go:build !linux

package sockdiag

import "errors"

// List fails on systems other than Linux.
func List(...Ports) ([]Conn, error) { return nil, errors.New("resetting connections needs Linux") }
