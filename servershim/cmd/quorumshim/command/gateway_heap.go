package command

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
)

// A gateway with few clients has a heap of a few megabytes, and by default spends a quarter of its CPU time on
// collecting it. One with many clients would double its memory. The ballast is never touched, and so not
// resident. With it, the heap grows by 16 MiB plus a fifth between two collections. The formula in docs/gateway.md leaves no room
// for more, because a write in JSON takes 3.3 times its size.
const gcPercent, ballastBytes = 20, 80 << 20

// ballastPart limits the ballast to a part of a small GOMEMLIMIT, as its divisor.
const ballastPart = 6

// tuneHeap leaves the operator's GOGC alone. It adds the ballast to GOMEMLIMIT, towards which Go counts it although it takes
// no memory. The result restores the previous settings.
func tuneHeap() (restore func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	limit := debug.SetMemoryLimit(-1)
	ballast := make([]byte, min(ballastBytes, limit/ballastPart))
	debug.SetMemoryLimit(limit + min(int64(len(ballast)), math.MaxInt64-limit))
	percent := debug.SetGCPercent(gcPercent)
	return func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
		runtime.KeepAlive(ballast)
	}
}
