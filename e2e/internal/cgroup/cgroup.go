// Package cgroup gives a test cgroups of its own, for a program such as systemd or a kubelet, which takes over the
// cgroups in which it starts.
package cgroup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// removalTimeout is how long killed processes may take to leave their cgroup.
const removalTimeout = 2 * time.Minute

// Hierarchy names a hierarchy by its controllers, as /proc/self/cgroup lists them.
type Hierarchy string

const (
	// Unified is the hierarchy of cgroup v2.
	Unified Hierarchy = ""
	// Systemd is the hierarchy of cgroup v1 in which systemd tracks its units.
	Systemd Hierarchy = "name=systemd"
	cpuset  Hierarchy = "cpuset"
)

func (h Hierarchy) mountPoint() string {
	const top = "/sys/fs/cgroup"
	if _, err := os.Stat(top + "/cgroup.controllers"); err == nil && h == Unified {
		return top
	}
	return filepath.Join(top, cmp.Or(strings.TrimPrefix(string(h), "name="), "unified"))
}

// New creates a cgroup below the test's own in each of the given hierarchies, or in all if none is given, and returns their
// directories. They are removed when the test ends.
func New(t *testing.T, only ...Hierarchy) (dirs []string) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	name := "quorumwise-" + rand.Text()
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		hierarchy := Hierarchy(fields[1])
		isWanted := len(only) == 0 || slices.Contains(only, hierarchy)
		if _, err := os.Stat(hierarchy.mountPoint()); err != nil || !isWanted {
			continue
		}
		dir := filepath.Join(hierarchy.mountPoint(), fields[2], name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { awaitRemoval(t, dir) })
		if hierarchy == cpuset { // A new cpuset is empty, and so admits no process.
			inherit(t, dir, "cpuset.cpus")
			inherit(t, dir, "cpuset.mems")
		}
		dirs = append(dirs, dir)
	}
	return dirs
}

func inherit(t *testing.T, dir, setting string) {
	value, err := os.ReadFile(filepath.Join(filepath.Dir(dir), setting))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, setting), value, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func awaitRemoval(t *testing.T, dir string) {
	deadline := time.Now().Add(removalTimeout)
	for err := removeCgroup(dir); err != nil; err = removeCgroup(dir) {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond)
	}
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
