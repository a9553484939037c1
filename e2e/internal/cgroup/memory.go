package cgroup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// memory is the hierarchy of cgroup v1 that limits memory.
const memory Hierarchy = "memory"

// LimitMemory moves a process into a new cgroup below the test's own, in which the kernel kills it if it takes more than
// so many further bytes. It needs cgroup v1 and root. The process must have ended when the test ends.
func LimitMemory(t *testing.T, pid int, bytes int64) error {
	own, err := readMemberships(ownCgroups)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(own, func(m membership) bool { return m.hierarchy == memory })
	if i < 0 {
		return fmt.Errorf("%s lists no memory controller of cgroup v1", ownCgroups)
	}
	dir := filepath.Join(memory.mountPoint(mountRoot), own[i].path, namePrefix+rand.Text())
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	t.Cleanup(func() {
		if err := awaitRemoval(dir); err != nil {
			t.Error(err)
		}
	})
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "memory.limit_in_bytes"), []byte(strconv.FormatInt(bytes, 10)), 0),
		os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0),
	)
}
