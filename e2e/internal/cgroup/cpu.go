package cgroup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Period is the interval in which a quota is renewed. With the kernel's default of 100 ms, a process would stall
// rather than run slowly.
const Period = 10 * time.Millisecond

// Quota is a limit on CPU time, in percent of one core.
type Quota int

const (
	// Unlimited lifts the limit.
	Unlimited Quota = 0
	// MinQuota is 1 ms in each period, which is the least that the kernel accepts.
	MinQuota Quota = 10
)

func (q Quota) String() string { return fmt.Sprintf("%d %%", int(q)) }

// CPU is a cgroup that limits the CPU time of its processes.
type CPU struct {
	dir  string
	isV2 bool
}

// NewCPU creates an empty cgroup without a limit, and changes no existing one. The caller must call [CPU.Remove].
func NewCPU() (*CPU, error) { return newCPU(mountRoot, ownCgroups) }

func newCPU(root, membershipFile string) (*CPU, error) {
	parent, err := findCPUParent(root, membershipFile)
	group := &CPU{dir: filepath.Join(parent.dir, namePrefix+rand.Text()), isV2: parent.isV2}
	if err == nil {
		err = os.Mkdir(group.dir, 0o755)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot create a cgroup for a CPU quota: %w; run as root on Linux, with %s writable and its cpu controller enabled", err, root)
	}
	return group, nil
}

// findCPUParent prefers cgroup v1, because a controller that is mounted there is not available in v2.
func findCPUParent(root, membershipFile string) (CPU, error) {
	own, err := readMemberships(membershipFile)
	if err != nil {
		return CPU{}, err
	}
	for _, m := range own {
		if slices.Contains(strings.Split(string(m.hierarchy), ","), "cpu") {
			return CPU{dir: filepath.Join(m.hierarchy.mountPoint(root), m.path)}, nil
		}
	}
	for _, m := range own {
		if m.hierarchy == Unified {
			return findV2Parent(Unified.mountPoint(root), m.path)
		}
	}
	return CPU{}, fmt.Errorf("%s lists no cpu controller", membershipFile)
}

// findV2Parent returns the nearest cgroup at or above path whose children have the cpu controller. That is rarely the
// process's own, because in v2 only the root can both hold processes and pass controllers on.
func findV2Parent(mountPoint, path string) (CPU, error) {
	for ; ; path = filepath.Dir(path) {
		dir := filepath.Join(mountPoint, path)
		file := filepath.Join(dir, "cgroup.subtree_control")
		enabled, err := os.ReadFile(file)
		if err != nil {
			return CPU{}, err
		}
		if slices.Contains(strings.Fields(string(enabled)), "cpu") {
			return CPU{dir: dir, isV2: true}, nil
		}
		if path == filepath.Dir(path) {
			return CPU{}, fmt.Errorf("%s is %q, which lacks cpu", file, strings.TrimSpace(string(enabled)))
		}
	}
}

// Add moves a process into the cgroup, with all its threads.
func (c *CPU) Add(pid int) error { return c.write("cgroup.procs", strconv.Itoa(pid)) }

// SetQuota replaces the limit that the cgroup's processes share.
func (c *CPU) SetQuota(q Quota) error {
	period := fmt.Sprint(Period.Microseconds())
	if c.isV2 {
		return c.write("cpu.max", q.microsecondsOr("max")+" "+period)
	}
	return errors.Join(c.write("cpu.cfs_period_us", period), c.write("cpu.cfs_quota_us", q.microsecondsOr("-1")))
}

func (q Quota) microsecondsOr(unlimited string) string {
	if q == Unlimited {
		return unlimited
	}
	return fmt.Sprint(Period.Microseconds() * int64(q) / 100)
}

// Remove removes the cgroup. End its processes first.
func (c *CPU) Remove() error { return awaitRemoval(c.dir) }

func (c *CPU) write(setting, value string) error {
	if err := os.WriteFile(filepath.Join(c.dir, setting), []byte(value), 0o644); err != nil {
		return fmt.Errorf("set %s to %q: %w", setting, value, err)
	}
	return nil
}
