// Package stack is for the picker's short-lived goroutines that call gRPC.
package stack

// grpcDepth is about what a call through gRPC takes, in bytes.
const grpcDepth = 6 << 10

// Grow gives a new goroutine the stack for a call of gRPC. Go would otherwise double it several times, each time by adjusting
// dozens of frames. That is a tenth of the CPU time of taking a lock or creating a watch.
//
//go:noinline
func Grow() {
	var frame [grpcDepth]byte
	keep(frame[:])
}

// keep prevents the compiler from removing the frame.
//
//go:noinline
func keep([]byte) {}
