//go:build !linux

package bench

import "time"

// processCPU returns zero, because the CPU time of other processes is not measured on this system.
func processCPU(int) (time.Duration, error) { return 0, nil }
