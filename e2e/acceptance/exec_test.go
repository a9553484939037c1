//go:build acceptance && linux

package acceptance

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func init() { roles["exec-app"] = execApp }

// execApp is a user's application with the official client. It reads through the last endpoint only, so a fault
// must be aimed to hit it, and exits with 1 when a read fails.
func execApp() {
	endpoints := strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ",")
	cfg := clientv3.Config{
		Endpoints: endpoints[len(endpoints)-1:], Logger: zap.NewNop(),
		Username: os.Getenv("ETCDCTL_USER"), Password: os.Getenv("ETCDCTL_PASSWORD"),
	}
	if ca := os.Getenv("ETCDCTL_CACERT"); ca != "" {
		cfg.TLS, _ = cluster.Certs{CA: ca, Cert: os.Getenv("ETCDCTL_CERT"), Key: os.Getenv("ETCDCTL_KEY")}.Config()
	}
	cli, err := clientv3.New(cfg)
	fmt.Println("connected")
	for ; err == nil; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		_, err = cli.Get(ctx, "key")
		cancel()
	}
	log.Fatal("read failed: ", err)
}

func TestExec(t *testing.T) {
	partition := filepath.Join(t.TempDir(), "partition")
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", partition, "github.com/quorumwise/quorumwise/e2e/partition").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	self, err := os.Executable()
	must(t, err)
	app := []string{"env", "QUORUMWISE_ROLE=exec-app", self}
	idle := []string{"sleep", "60"}
	for _, c := range []struct {
		name, args string
		command    []string
		status     int
		output     string
	}{
		{"hits the used follower", "follower-cut --tls --auth", app, 1, `out +connected.*uses m3.*fault follower-cut.*err .*read failed.*failed: the command failed: exit status 1`},
		{"hits the used leader", "leader-frozen", app, 1, `uses m3.*fault leader-frozen.*read failed`},
		{"gateway protects", "follower-cut --gateway --for 4s --after 1ms --check true", app, 0, `check +passes.*fault .*healed.*downtime: 0.0 s.*passed: .*still running`},
		{"unused cluster", "follower-cut --start-timeout 1s", idle, 0, `inconclusive: the application used no member`},
		{"unused gateway", "follower-cut --gateway --start-timeout 2s --strict", idle, 3, `inconclusive`},
		{"check never passes", "follower-cut --check false --start-timeout 500ms", idle, 2, `--check did not pass`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(partition, append(strings.Fields("exec "+c.args+" --"), c.command...)...)
			cmd.Env = append(os.Environ(), "ETCDCTL_CACERT=inherited")
			out, _ := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != c.status || !regexp.MustCompile("(?s)"+c.output).Match(out) {
				t.Errorf("%s, want %d and %q in:\n%s", cmd.ProcessState, c.status, c.output, out)
			}
		})
	}
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		t.Run("cleans up when "+sig.String(), func(t *testing.T) {
			t.Parallel()
			execInterrupt(t, partition, app, sig)
		})
	}
}

// execInterrupt signals a run while a member is frozen. The command has a child that ignores SIGTERM, and a daemon.
func execInterrupt(t *testing.T, partition string, app []string, sig syscall.Signal) {
	const script = `echo pid $$; (trap '' TERM; exec sleep 60) & echo pid $!; (setsid sleep 60 & echo pid $!); exec "$@"`
	tmp := t.TempDir()
	cmd := exec.Command(partition, append([]string{"exec", "follower-frozen", "--warm-up", "0", "--", "sh", "-c", script, "sh"}, app...)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	group := -cmd.Process.Pid // It holds the members and shims.
	pids := []int{group}
	target := cmd.Process.Pid
	if sig == syscall.SIGINT {
		target = group // A terminal sends Ctrl-C to the whole group.
	}
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		t.Log(lines.Text())
		if _, number, ok := strings.Cut(lines.Text(), " pid "); ok {
			pid, err := strconv.Atoi(number)
			must(t, err)
			pids = append(pids, pid)
		}
		if strings.Contains(lines.Text(), "fault follower-frozen") {
			time.Sleep(300 * time.Millisecond)
			must(t, syscall.Kill(target, sig))
		}
	}
	cmd.Wait()
	if cmd.ProcessState.ExitCode() != 2 || len(pids) != 4 {
		t.Errorf("%s with processes %v, want status 2 and four entries", cmd.ProcessState, pids)
	}
	for _, pid := range pids {
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("process %d is left", pid)
		}
	}
	if left, _ := os.ReadDir(tmp); len(left) > 0 {
		t.Errorf("files are left: %v", left)
	}
}
