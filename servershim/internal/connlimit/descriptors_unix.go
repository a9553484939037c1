//go:build unix

package connlimit

import (
	"math"
	"syscall"
)

// Descriptors returns how many files this process may open.
func Descriptors() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
