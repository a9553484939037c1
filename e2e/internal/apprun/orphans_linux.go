package apprun

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// AdoptOrphans makes this process the parent of descendants that detach themselves, as daemons do. The returned
// function kills every child that was started or adopted since, so it is only for the end of a program.
func AdoptOrphans() (kill func()) {
	spared := children(os.Getpid()) // A shell passes its children on when it execs this program.
	unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	return func() {
		// The children of a killed orphan are adopted in turn.
		for killed := true; killed; {
			killed = false
			for _, pid := range children(os.Getpid()) {
				if !slices.Contains(spared, pid) && unix.Kill(pid, unix.SIGKILL) == nil {
					unix.Wait4(pid, nil, 0, nil)
					killed = true
				}
			}
		}
	}
}
