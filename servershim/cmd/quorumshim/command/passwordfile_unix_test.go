//go:build unix

package command

import (
	"path/filepath"
	"syscall"
	"testing"
)

// Opening a named pipe that has no writer would wait forever.
func TestPasswordIsNotReadFromAPipeAgain(t *testing.T) {
	source := &passwordFile{path: filepath.Join(t.TempDir(), "pipe"), last: "first"}
	if err := syscall.Mkfifo(source.path, 0o600); err != nil {
		t.Fatal(err)
	}
	if password := source.Password(); password != "first" {
		t.Errorf("got %q, want the password of the start", password)
	}
}
