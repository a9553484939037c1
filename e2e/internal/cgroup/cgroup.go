// Package cgroup is for tests and benchmarks that need cgroups of their own. A program such as systemd or a kubelet
// takes over the cgroups in which it starts, so its test needs some. It also gives the processes of a benchmark CPU
// quotas.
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

const (
	mountRoot  = "/sys/fs/cgroup"
	ownCgroups = "/proc/self/cgroup"
	namePrefix = "quorumwise-"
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

func (h Hierarchy) mountPoint(top string) string {
	if _, err := os.Stat(top + "/cgroup.controllers"); err == nil && h == Unified {
		return top
	}
	return filepath.Join(top, cmp.Or(strings.TrimPrefix(string(h), "name="), "unified"))
}

// membership is the cgroup of a process in one hierarchy.
type membership struct {
	hierarchy Hierarchy
	path      string
}

func readMemberships(file string) (all []membership, err error) {
	text, err := os.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		all = append(all, membership{Hierarchy(fields[1]), fields[2]})
	}
	return all, err
}

// New creates a cgroup below the test's own in each of the given hierarchies, or in all if none is given, and returns their
// directories. They are removed when the test ends.
func New(t *testing.T, only ...Hierarchy) (dirs []string) {
	own, err := readMemberships(ownCgroups)
	if err != nil {
		t.Fatal(err)
	}
	name := namePrefix + rand.Text()
	for _, m := range own {
		isWanted := len(only) == 0 || slices.Contains(only, m.hierarchy)
		if _, err := os.Stat(m.hierarchy.mountPoint(mountRoot)); err != nil || !isWanted {
			continue
		}
		dir := filepath.Join(m.hierarchy.mountPoint(mountRoot), m.path, name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := awaitRemoval(dir); err != nil {
				t.Fatal(err)
			}
		})
		if m.hierarchy == cpuset { // A new cpuset is empty, and so admits no process.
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

func awaitRemoval(dir string) error {
	deadline := time.Now().Add(removalTimeout)
	for err := removeCgroup(dir); err != nil; err = removeCgroup(dir) {
		if time.Now().After(deadline) {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
	return nil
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
