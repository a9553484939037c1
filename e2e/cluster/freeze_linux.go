package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// stopTimeout ends the wait for a thread that hangs in a system call, as on a frozen disk. It answers nothing either.
const stopTimeout = time.Second

// awaitStop waits until every thread of a process has stopped. Sending the signal does not: on a busy machine, a
// member can still answer several requests before the thread that was chosen to handle it gets to run.
func awaitStop(pid int) {
	for began := time.Now(); isRunning(pid) && time.Since(began) < stopTimeout; {
		time.Sleep(time.Millisecond)
	}
}

func isRunning(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid)) // The pattern is valid.
	for _, thread := range threads {
		status, err := os.ReadFile(thread)
		if err == nil && !strings.Contains(string(status), "State:\tT") && !strings.Contains(string(status), "State:\tZ") {
			return true
		}
	}
	return false
}
