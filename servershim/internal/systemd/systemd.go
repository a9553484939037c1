// Package systemd is for the units in servershim/deploy, and has their stop commands. They run as root, because only
// root can list systemd's jobs without D-Bus, which may be gone during a shutdown.
package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	pollInterval = 100 * time.Millisecond
	idlePolls    = 3  // One poll could fall between two jobs, so Linger needs this many in a row that find none.
	pollsPerScan = 10 // Reading the command lines is costly, and only ends a rare deadlock.
)

// These match the output of "systemctl list-jobs", whose columns are the ID, unit, type and state.
var (
	queuedStop  = regexp.MustCompile(` (stop|restart) `)
	shutdown    = regexp.MustCompile(` shutdown\.target +start `)
	runningStop = regexp.MustCompile(`(\S+\.(?:service|scope|mount)) +stop +running`)
)

var gatewayStopCommand = regexp.MustCompile(`^[a-z/]*systemctl.*stop.*quorumshim-gateway`)

// Host is a machine that runs systemd.
type Host struct {
	proc      fs.FS
	systemctl func(args ...string) (string, error)
}

// Local returns this machine.
func Local() Host { return Host{os.DirFS("/proc"), systemctl} }

func systemctl(args ...string) (string, error) {
	cmd := exec.Command("systemctl", append([]string{"--no-legend", "--full"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd, err)
	}
	return string(out), nil
}

// AnnounceStop calls signal for the shim of a stopping unit if etcd stops too. A drop-in can name etcd's unit in PartOf.
func (h Host) AnnounceStop(unit, mainPID string, signal func(pid int) error) error {
	if mainPID == "" { // The shim has already exited.
		return nil
	}
	partOf, err := h.systemctl("show", "--value", "--property=PartOf", unit)
	if err != nil {
		return err
	}
	jobs, err := h.systemctl(append([]string{"list-jobs", "etcd.service"}, strings.Fields(partOf)...)...)
	if err != nil || !queuedStop.MatchString(jobs) {
		return err
	}
	// The shim is found by its name, because a drop-in's main process can be a script, which the signal would kill.
	shims := h.processes(func(pid string) bool { return h.read(pid, "cgroup") == h.read(mainPID, "cgroup") && h.isShim(pid) })
	if len(shims) == 0 {
		return fmt.Errorf("%s has no process with the name quorumshim", unit)
	}
	for _, pid := range shims {
		err = errors.Join(err, signal(pid))
	}
	return err
}

func (h Host) isShim(pid string) bool {
	calledAs, _, _ := strings.Cut(h.read(pid, "cmdline"), "\x00")
	program, _ := fs.ReadLink(h.proc, pid+"/exe")
	return path.Base(calledAs) == "quorumshim" || path.Base(strings.TrimSuffix(program, " (deleted)")) == "quorumshim"
}

// Linger waits during a shutdown until no unit but the given one is stopping. A job that is ordered behind the gateways
// is listed as waiting, not as running, so it causes no deadlock.
func (h Host) Linger(unit string) error {
	for poll, idle := 1, 0; idle < idlePolls; poll++ {
		jobs, err := h.systemctl("list-jobs")
		if err != nil || !shutdown.MatchString(jobs) {
			return err
		}
		if poll%pollsPerScan == 0 && len(h.processes(h.stopsGateway)) > 0 {
			return nil // That command waits for the gateway, which waits for us.
		}
		idle++
		if slices.ContainsFunc(runningStop.FindAllStringSubmatch(jobs, -1), func(job []string) bool { return job[1] != unit }) {
			idle = 0
		}
		time.Sleep(pollInterval)
	}
	return nil
}

func (h Host) stopsGateway(pid string) bool {
	return gatewayStopCommand.MatchString(h.read(pid, "cmdline"))
}

// processes returns the matching processes, except this one.
func (h Host) processes(matches func(pid string) bool) (pids []int) {
	names, _ := fs.Glob(h.proc, "[0-9]*")
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil && pid != os.Getpid() && matches(name) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// read returns "" for a process that has exited.
func (h Host) read(pid, file string) string {
	content, _ := fs.ReadFile(h.proc, pid+"/"+file)
	return string(content)
}
