//go:build unix

package command

import (
	"os"
	"syscall"
)

// handoverSignal announces that etcd is about to stop. A Go program ignores this signal unless it asks for it, so the
// systemd unit can also send it to an older shim that has not been restarted since an upgrade.
var handoverSignal os.Signal = syscall.SIGUSR1
