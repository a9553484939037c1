//go:build !linux

package dial

import "syscall"

// limitUserTimeout does nothing, because only Linux has TCP_USER_TIMEOUT.
func limitUserTimeout(syscall.RawConn) error { return nil }
