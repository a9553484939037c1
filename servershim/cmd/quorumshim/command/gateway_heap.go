package command

import (
	"os"
	"runtime"
	"runtime/debug"
)

// A gateway with few clients has a heap of a few megabytes, and by default spends a quarter of its CPU time on
// collecting it. One with many clients would double its memory. The ballast is never touched, and so not
// resident. With it, the heap grows by 16 MiB plus a fifth between two collections. The formula in docs/gateway.md leaves no room
// for more, because a write in JSON takes 3.3 times its size.
const gcPercent, ballastBytes = 20, 80 << 20

// tuneHeap does nothing if the operator has tuned the collector. Go would count the ballast towards GOMEMLIMIT. The result restores
// the previous setting.
func tuneHeap() (restore func()) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	ballast := make([]byte, ballastBytes)
	percent := debug.SetGCPercent(gcPercent)
	return func() {
		debug.SetGCPercent(percent)
		runtime.KeepAlive(ballast)
	}
}
