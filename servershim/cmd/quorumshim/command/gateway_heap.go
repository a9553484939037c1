package command

import (
	"os"
	"runtime"
	"runtime/debug"
)

// A gateway with few clients has a heap of a few megabytes, and by default spends a quarter of its CPU time on
// collecting it. One with many clients would double its memory. The ballast is never touched, and so not
// resident. With it, the heap grows by 16 MiB plus a quarter between two collections.
const gcPercent, ballastBytes = 25, 64 << 20

// ballastPart limits the ballast to a part of GOMEMLIMIT, as its divisor, because it counts towards that limit.
const ballastPart = 6

// tuneHeap leaves the operator's GOGC alone. The result restores the previous setting.
func tuneHeap() (restore func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	ballast := make([]byte, min(ballastBytes, debug.SetMemoryLimit(-1)/ballastPart))
	previous := debug.SetGCPercent(gcPercent)
	return func() {
		debug.SetGCPercent(previous)
		runtime.KeepAlive(ballast)
	}
}
