package bench

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// processCPU returns the CPU time of all threads of another process, in the scheduler's nanoseconds. The ticks of /proc
// would be too coarse for one turn.
func processCPU(pid int) (time.Duration, error) {
	// This is the ID that clock_getcpuclockid(3) returns: the complement of the PID, above three bits for the kind of clock.
	const kindBits, schedulerClock = 3, 2
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<kindBits|schedulerClock), &used); err != nil {
		return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	return time.Duration(used.Nano()), nil
}
