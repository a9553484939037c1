//go:build unix

package command

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Opening a named pipe that has no writer would wait forever.
func TestPasswordIsNotReadFromAPipeAgain(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := rereadPasswordFile(pipe); err == nil || !strings.Contains(err.Error(), "is not a regular file") {
		t.Errorf("got the error %v, want the pipe to be left alone", err)
	}
}
