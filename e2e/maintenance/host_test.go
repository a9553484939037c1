//go:build acceptance && linux

package maintenance

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/cgroup"
)

// host is a Debian system that boots with systemd. Its only route leads to the other hosts of its network.
type host struct {
	t       *testing.T
	name    string
	ip      string
	network cluster.Network
	dir     string // It holds the host's changes to the shared root file system.

	container *cluster.Process
	initPID   string // The ID of the host's systemd on this machine. It is empty while the host is off.
}

// bootScript runs in a mount namespace of its own, so the overlay disappears with the container.
const bootScript = `
for cgroup; do echo $$ >"$cgroup/cgroup.procs"; done
mount -t overlay overlay -o "lowerdir=$ROOT,upperdir=$PWD/changes,workdir=$PWD/work" root
exec systemd-nspawn --quiet --boot --register=no --keep-unit --console=passive --link-journal=no --resolv-conf=off \
	--capability=CAP_NET_ADMIN --directory=root --machine="$NAMESPACE" --network-namespace-path="/run/netns/$NAMESPACE" \
	--bind-ro="$INPUTS:/mnt"`

// linkSettings let systemd-networkd configure the link, so that the network targets order the units as on a real host.
const linkSettings = `[Match]
Name=eth0
[Network]
Address=%s/24
LinkLocalAddressing=no
IPv6AcceptRA=no
`

func newHost(t *testing.T, network cluster.Network, name string) *host {
	address, err := network.Listen(name, cluster.ClientPort)
	must(t, err)
	h := &host{t: t, name: name, network: network, dir: t.TempDir()}
	h.ip, _, _ = net.SplitHostPort(address)
	for _, dir := range []string{"root", "work", "changes/etc/systemd/network"} {
		must(t, os.MkdirAll(filepath.Join(h.dir, dir), 0o755))
	}
	for file, content := range map[string]string{
		"hostname": name, "resolv.conf": "", "systemd/network/eth0.network": fmt.Sprintf(linkSettings, h.ip),
	} {
		must(t, os.WriteFile(filepath.Join(h.dir, "changes/etc", file), []byte(content), 0o644))
	}
	h.unplug()
	return h
}

// runIP runs this machine's program ip in the host's network namespace, which also exists while the host is off.
func (h *host) runIP(args ...string) string {
	cmd, err := h.network.Command(h.name, "ip", args...)
	must(h.t, err)
	out, err := cmd.Output()
	must(h.t, err)
	return strings.TrimSpace(string(out))
}

// unplug makes the host silent, as one without power is. Its network namespace would otherwise refuse connections.
func (h *host) unplug() {
	h.runIP("address", "flush", "dev", "eth0")
	h.runIP("link", "set", "eth0", "down")
}

// boot returns when all the host's units have started.
func (h *host) boot() {
	inputs := inputDirectory(h.t)
	cmd := exec.Command("unshare", append([]string{"--mount", "sh", "-ec", bootScript, "sh"}, cgroup.New(h.t, cgroup.Systemd, cgroup.Unified)...)...)
	cmd.Dir = h.dir
	cmd.Env = append(cmd.Environ(), "INPUTS="+inputs, "ROOT="+filepath.Join(inputs, string(rootFileSystem)), "NAMESPACE="+h.runIP("netns", "identify"))
	container, err := cluster.Spawn(cmd, filepath.Join(h.dir, "container.log"))
	must(h.t, err)
	h.container = container
	h.t.Cleanup(h.destroy)
	await(h.t, h.findInit)
	h.await(`systemctl is-system-running | grep -Ex 'running|degraded'`)
}

func (h *host) findInit() error {
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", h.container.Pid()))
	for pid := range strings.FieldsSeq(string(children)) {
		if name, _ := os.ReadFile("/proc/" + pid + "/comm"); string(name) == "systemd\n" {
			h.initPID = pid
			return nil
		}
	}
	return fmt.Errorf("host %s does not boot: %s", h.name, h.container.Output())
}

// shutDown stops the host's units in their order, and returns when the host is off.
func (h *host) shutDown() {
	began := time.Now()
	h.try("systemctl poweroff") // The shutdown can kill this command.
	select {
	case <-h.container.Done:
	case <-time.After(time.Minute): // This is less than systemd's timeout for a unit that hangs.
		h.t.Fatalf("host %s does not shut down:\n%s", h.name, h.run("systemctl list-jobs"))
	}
	h.initPID = ""
	h.unplug()
	h.t.Logf("host %s has shut down in %v", h.name, time.Since(began).Round(100*time.Millisecond))
}

// destroy ends the host at once. After a failure, it first saves the journal in a file that outlives the test.
func (h *host) destroy() {
	if h.initPID != "" && h.t.Failed() {
		journal, _ := h.try("journalctl --output short-precise")
		file := filepath.Join(os.TempDir(), fmt.Sprintf("quorumwise-%d-%s-%s.log", os.Getpid(), filepath.Base(h.t.Name()), h.name))
		h.t.Logf("the journal of %s is in %s (error: %v)", h.name, file, os.WriteFile(file, []byte(journal), 0o600))
	}
	if pid, err := strconv.Atoi(h.initPID); err == nil {
		syscall.Kill(pid, syscall.SIGKILL) // The kernel then kills the host's other processes, and systemd-nspawn cleans up.
	}
	h.initPID = ""
	h.container.Stop(10 * time.Second)
}

// try runs a shell script as the host's root, without input, and returns what it has printed.
func (h *host) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", h.initPID, "/bin/sh", "-ec", script)
	cmd.Env, cmd.WaitDelay = []string{"PATH=/usr/sbin:/usr/bin"}, time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("on host %s: %s: %w\n%s", h.name, script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// run is like try, and ends the test if the script fails.
func (h *host) run(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	must(h.t, err)
	return out
}

// await repeats a script until it succeeds.
func (h *host) await(script string) {
	h.t.Helper()
	await(h.t, func() error {
		_, err := h.try(script)
		return err
	})
}

// expect compares what a script prints, whatever its exit code.
func (h *host) expect(script, want string) {
	h.t.Helper()
	if got, _ := h.try(script); got != want {
		h.t.Errorf("on host %s: %s: got %q, want %q", h.name, script, got, want)
	}
}

// appendTo adds lines to a file of the running host, and creates the file if necessary.
func (h *host) appendTo(file string, lines ...string) {
	h.t.Helper()
	h.run(fmt.Sprintf("mkdir -p %s; cat >>%s <<'END'\n%s\nEND", filepath.Dir(file), file, strings.Join(lines, "\n")))
}
