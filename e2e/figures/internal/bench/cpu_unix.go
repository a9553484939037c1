//go:build unix

package bench

import (
	"syscall"
	"time"
)

// ownCPU returns the user and system CPU time of this process. The ticks of /proc would be too coarse for one turn.
func ownCPU() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
