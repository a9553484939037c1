//go:build unix

package command

import (
	"os"
	"syscall"
)

// handoverSignal announces that etcd is about to stop. A Go program ignores this signal unless it asks for it, so the
// systemd unit can also send it to a shim without --handover=announced.
var handoverSignal os.Signal = syscall.SIGUSR1
