//go:build unix

package gateway

import "syscall"

// descriptorLimit returns the soft limit, which Go raises to the hard limit at start.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return maxDescriptors
	}
	return int(min(limit.Cur, maxDescriptors))
}
