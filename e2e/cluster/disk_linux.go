package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// disk is a file system of a member's own that can hang.
type disk struct {
	dir  string
	hung bool
}

// imageName is in the names of the files that the file systems are in, before the process id.
const imageName = ".disk-of-quorumwise-"

// newDisk mounts an empty file system at the directory. It goes, and all that is in it, when it is unmounted.
func newDisk(dir string) (*disk, error) {
	image := fmt.Sprintf("%s%s%d", dir, imageName, os.Getpid())
	defer os.Remove(image)
	// The size is what is allowed, not what is taken. Nothing is left to be initialised later.
	if err := run("", "mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "1G"); err != nil {
		return nil, fmt.Errorf("a disk needs e2fsprogs: %w", err)
	}
	if err := run("", "mount", "-o", "loop", image, dir); err != nil {
		return nil, fmt.Errorf("a disk needs root and loop devices: %w", err)
	}
	return &disk{dir: dir}, nil
}

// hang makes all who write wait. Not even a signal ends them meanwhile.
func (d *disk) hang() error {
	d.hung = true
	return run("", "fsfreeze", "-f", d.dir)
}

func (d *disk) heal() error {
	if !d.hung {
		return nil
	}
	d.hung = false
	return run("", "fsfreeze", "-u", d.dir)
}

// remove unmounts the disk. Members that started later have seen its mount, too, and keep it until they end.
func (d *disk) remove() error { return run("", "umount", "--lazy", d.dir) }

// removeDeadDisks removes what processes that are dead have left, and so lets their members die.
func removeDeadDisks() {
	all, _ := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, file := range all {
		image, _ := os.ReadFile(file)
		if _, owner, ours := strings.Cut(string(image), imageName); ours && dead(owner) {
			device := "/dev/" + strings.Split(file, "/")[3]
			dir, _ := exec.Command("findmnt", "-no", "TARGET", device).Output()
			left := &disk{dir: strings.TrimSpace(string(dir)), hung: true}
			left.heal()
			left.remove()
			// Processes on other hosts have copies of the mount, which go only with the empty directory.
			os.Remove(left.dir)
		}
	}
}
