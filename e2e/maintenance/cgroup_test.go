//go:build acceptance && linux

package maintenance

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// newCgroups creates a cgroup below the test's own in each hierarchy that systemd manages, and returns their directories.
// A host's systemd takes over the cgroup in which it starts, so two hosts cannot share one.
func newCgroups(t *testing.T) (dirs []string) {
	own, err := os.ReadFile("/proc/self/cgroup")
	must(t, err)
	// The keys are the controllers as that file lists them. Those of cgroup v2 are empty.
	mounts := map[string]string{"name=systemd": "/sys/fs/cgroup/systemd", "": "/sys/fs/cgroup/unified"}
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		mounts = map[string]string{"": "/sys/fs/cgroup"}
	}
	name := "quorumwise-" + rand.Text()
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if mount, ok := mounts[fields[1]]; ok {
			dir := filepath.Join(mount, fields[2], name)
			must(t, os.Mkdir(dir, 0o755))
			t.Cleanup(func() { await(t, func() error { return removeCgroup(dir) }) })
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// removeCgroup removes a cgroup with its children. It fails while a process is still exiting there.
func removeCgroup(top string) error {
	var dirs []string
	err := filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}
