//go:build acceptance && linux

package pods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/cgroup"
)

// node is a Kubernetes cluster of one machine.
type node struct {
	inputs string           // The directory that the CI step has built.
	state  string           // The directory with the node's /var/lib and /var/log.
	boot   *cluster.Process // It holds the node's namespaces, and is the parent of its process 1.
}

// pki is where the node has kubeadm's certificates.
const pki = "/etc/kubernetes/pki/"

// bootScript joins the cgroups in its arguments, and only then makes the cgroup namespace, so that they are its roots.
const bootScript = `for dir; do echo 0 >"$dir/cgroup.procs"; done
exec unshare --cgroup --mount --net --uts --ipc --pid --kill-child --mount-proc "$PWD/testdata/node/boot" "$INPUTS" "$STATE"`

// startNode returns when DNS works. The node ends with the test, and leaves only its logs, if the test has failed.
func startNode(t *testing.T) *node {
	n := &node{inputs: os.Getenv("QUORUMWISE_PODS")}
	if n.inputs == "" {
		t.Skip("QUORUMWISE_PODS names no directory: run .ci/run pods")
	}
	n.state = t.TempDir()
	cmd := exec.Command("sh", append([]string{"-ec", bootScript, "sh"}, cgroup.New(t)...)...)
	cmd.Env = append(n.environment(), "INPUTS="+n.inputs, "STATE="+n.state)
	boot, err := cluster.Spawn(cmd, n.logPath("boot.log"))
	must(t, err)
	n.boot = boot
	t.Cleanup(func() {
		boot.Kill()
		if t.Failed() {
			kept, err := os.MkdirTemp("", "quorumwise-pods-")
			must(t, err)
			must(t, os.Rename(n.logPath(""), filepath.Join(kept, "log")))
			t.Log("the node's logs are in", kept)
		}
	})
	await(t, func() error {
		if n.hasEnded() {
			t.Fatalf("the node does not boot:\n%s", boot.Output())
		}
		_, err := os.Stat(filepath.Join(n.state, "ready"))
		return err
	})
	return n
}

func (n *node) hasEnded() bool {
	select {
	case <-n.boot.Done:
		return true
	default:
		return false
	}
}

// environment has nothing of the user's, so that no tool can find the user's cluster or proxy.
func (n *node) environment() []string {
	path := strings.ReplaceAll("@/tools:@/conda/bin:@/debian/usr/bin:@/debian/usr/sbin:/usr/sbin:/usr/bin", "@", n.inputs)
	return []string{"PATH=" + path, "HOME=/run", "KUBECONFIG=/etc/kubernetes/super-admin.conf"}
}

// logPath returns where this machine sees a file of the node's /var/log.
func (n *node) logPath(name string) string { return filepath.Join(n.state, "log", name) }

// try runs a command on the node, in the test's working directory, and returns its output.
func (n *node) try(input string, command ...string) (string, error) {
	if n.hasEnded() { // Its process ID may be another's by now.
		return "", errors.New("the node has ended")
	}
	pid := strconv.Itoa(n.boot.Pid())
	enter := []string{"--target", pid, "--net", "--mount", "--pid=/proc/" + pid + "/ns/pid_for_children", "--wd"}
	ctx, cancel := context.WithTimeout(interrupted, setupTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "nsenter", append(enter, command...)...)
	cmd.Env, cmd.Stdin, cmd.Stderr = n.environment(), strings.NewReader(input), &stderr
	cmd.WaitDelay = time.Second // A timeout kills only nsenter. Its child keeps the pipes open until the node ends.
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%q: %w: %s%s", command, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// curl returns the command that prints a page, and fails for a status of 400 or more.
func curl(args ...string) []string {
	return append([]string{"curl", "--silent", "--show-error", "--fail-with-body"}, args...)
}
