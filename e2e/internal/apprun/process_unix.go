//go:build unix

package apprun

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// startInOwnSession makes the command and its children one process group that the terminal does not signal.
func startInOwnSession(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd.Start()
}

// stop ends the command and its descendants: with SIGTERM, and with SIGKILL once the command has exited or
// the grace period is over.
func (p *process) stop(grace time.Duration) {
	if grace > 0 {
		p.signal(unix.SIGTERM)
		clock.Sleep(p.alive, grace)
	}
	p.signal(unix.SIGKILL)
	<-p.alive.Done()
}

func (p *process) pause(paused bool) error {
	if paused {
		p.signal(unix.SIGSTOP)
	} else {
		p.signal(unix.SIGCONT)
	}
	return nil
}

// signal signals the process group, and the descendants that have left it as timeout(1) does. Errors only mean
// that a process has already ended.
func (p *process) signal(sig unix.Signal) {
	group := p.cmd.Process.Pid
	for _, pid := range descendants(group) {
		if its, err := unix.Getpgid(pid); err == nil && its != group {
			unix.Kill(pid, sig)
		}
	}
	unix.Kill(-group, sig)
}

func descendants(pid int) (all []int) {
	for _, child := range children(pid) {
		all = append(append(all, child), descendants(child)...)
	}
	return all
}

// children finds none on systems without Linux's /proc.
func children(pid int) (all []int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		list, _ := os.ReadFile(file)
		for field := range strings.FieldsSeq(string(list)) {
			if child, err := strconv.Atoi(field); err == nil {
				all = append(all, child)
			}
		}
	}
	return all
}
