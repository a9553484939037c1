//go:build acceptance && linux

package acceptance

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net/http"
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

func init() {
	roles["exec-app"], roles["exec-writer"], roles["exec-reporter"] = execApp, execWriter, execReporter
}

// execWriter is a user's application that only writes, and exits with 1 when that fails.
func execWriter() {
	cli, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ","), Logger: zap.NewNop()})
	for ; err == nil; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		_, err = cli.Put(ctx, "key", "value")
		cancel()
	}
	log.Fatal("write failed: ", err)
}

// execConnect returns an official client of the last endpoint only, so a fault must be aimed to hit it.
func execConnect() (*clientv3.Client, error) {
	endpoints := strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ",")
	cfg := clientv3.Config{
		Endpoints: endpoints[len(endpoints)-1:], Logger: zap.NewNop(),
		Username: os.Getenv("ETCDCTL_USER"), Password: os.Getenv("ETCDCTL_PASSWORD"),
	}
	if ca := os.Getenv("ETCDCTL_CACERT"); ca != "" {
		cfg.TLS, _ = cluster.Certs{CA: ca, Cert: os.Getenv("ETCDCTL_CERT"), Key: os.Getenv("ETCDCTL_KEY")}.Config()
		fmt.Println("login in JSON:", logInWithJSON(cfg))
	}
	return clientv3.New(cfg)
}

// execReporter is a user's application that outlasts failed reads. The file "failing" exists while they fail.
// It exits when it has read a revision that only a restore can explain.
func execReporter() {
	cli, err := execConnect()
	for ; err == nil; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		resp, readErr := cli.Get(ctx, "key")
		cancel()
		switch {
		case readErr != nil:
			err = os.WriteFile("failing", nil, 0o600)
		case resp.Header.Revision > 1:
			fmt.Println("revision", resp.Header.Revision)
			os.Exit(0)
		default:
			err = os.RemoveAll("failing")
		}
	}
	log.Fatal(err)
}

// execApp is a user's application that reads, and exits with 1 when a read fails.
func execApp() {
	cli, err := execConnect()
	fmt.Println("connected")
	for ; err == nil; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		_, err = cli.Get(ctx, "key")
		cancel()
	}
	log.Fatal("read failed: ", err)
}

// logInWithJSON returns the HTTP status of a login, or its error. etcd has conditions for JSON that it does not have for gRPC.
func logInWithJSON(cfg clientv3.Config) string {
	web := http.Client{Transport: &http.Transport{TLSClientConfig: cfg.TLS.Clone()}}
	defer web.CloseIdleConnections()
	request := fmt.Sprintf(`{"name": %q, "password": %q}`, cfg.Username, cfg.Password)
	response, err := web.Post(cfg.Endpoints[0]+"/v3/auth/authenticate", "application/json", strings.NewReader(request))
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	return response.Status
}

func TestExec(t *testing.T) {
	partition := filepath.Join(t.TempDir(), "partition")
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", partition, "github.com/quorumwise/quorumwise/e2e/partition").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	self, err := os.Executable()
	must(t, err)
	app := []string{"env", "QUORUMWISE_ROLE=exec-app", self}
	writer := []string{"env", "QUORUMWISE_ROLE=exec-writer", self}
	idle := []string{"sleep", "60"}
	for _, c := range []struct {
		name, args string
		command    []string
		status     int
		output     string
	}{
		{"hits the used follower", "follower-cut --tls --auth", app, 1, `out +login in JSON: 200 OK.*out +connected.*uses m3.*fault follower-cut.*err .*read failed.*failed: the command failed: exit status 1`},
		{"hits the used leader", "leader-frozen", app, 1, `uses m3.*fault leader-frozen.*read failed`},
		{"gateway protects", "follower-cut --gateway --for 4s --after 1ms --check true", app, 0, `check +passes.*fault .*healed.*downtime: 0.0 s.*passed: .*still running`},
		{"unused cluster", "follower-cut --start-timeout 1s", idle, 0, `inconclusive: the application used no member`},
		{"unused relay", "gateway-follower-cut --start-timeout 2s --strict", idle, 3, `inconclusive`},
		{"unused gRPC gateway", "gateway-grpc-follower-cut --start-timeout 6s --for 1s --strict", idle, 3, `inconclusive: the application used no member`},
		{"writes follow the leader", "gateway-grpc-follower-cut --for 1s --after 1ms --strict", writer, 0, `calls follow the leader.*fault .*healed.*passed: `},
		{"bad report directory", "follower-cut --report /dev/null/there", idle, 2, `--report /dev/null/there: want a writable directory`},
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
	for _, c := range []execVerdict{
		{"not recovered", "--max-downtime 1m --check", `echo 2 primaries; false`, `still down at the end.*failed: the application did not recover`},
		{"check hangs at the end", "--strict --check-timeout 4s --check", `sleep 60`, `timed out.*failed: the application did not recover`},
		{"invariant fails briefly", "--invariant", `for n in 2 3; do mkdir $n && echo $n primaries && exit 1; done; echo well`,
			`fails: exit status 1: 2 primaries.*fails: exit status 1: 3 primaries.*passes: well.*failed: the invariant failed: exit status 1: 2 primaries`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, partition, app)
		})
	}
	for _, c := range execRestores {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, partition, self)
		})
	}
	for name, laterChecks := range map[string]string{"fails": "false", "hangs": "sleep 60"} {
		t.Run("check "+name+" without a fault", func(t *testing.T) {
			t.Parallel()
			args := strings.Fields("exec follower-cut --start-timeout 2s --check-timeout 4s --max-downtime 1m --check")
			cmd := exec.Command(partition, append(args, "mkdir first || "+laterChecks, "--", "sleep", "60")...)
			cmd.Dir = t.TempDir()
			out, _ := cmd.CombinedOutput()
			const want = "failed: the check was failing at the end, although there was no fault: the application used no member"
			if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), want) {
				t.Errorf("%s, want 1 and %q in:\n%s", cmd.ProcessState, want, out)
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

// execRestore is a restore under execReporter.
type execRestore struct {
	name, args string
	isShort    bool
	status     int
	output     string
}

var execRestores = []execRestore{
	{"restore bumps the revision", "restore --after 1m", true, 0, `fault restore.*revision 100000000\d.*passed: the command succeeded`},
	// Only the first seconds of this downtime are without a leader.
	{"restore holds the token", "restore --tls --auth --strict --for 5s --after 12s", false, 1, `healed.*downtime: \d\d\.\d s \(\d\.\d s leaderless\).*did not recover`},
	{"gateway outlasts a restore", "gateway-grpc-restore --tls --auth", false, 0, `login in JSON: 200 OK.*revision 100000000\d.*passed: the command succeeded`},
}

func (c execRestore) run(t *testing.T, partition, self string) {
	if testing.Short() && !c.isShort {
		t.Skip("is not one of the short cases")
	}
	args := strings.Fields("exec --warm-up 0 --for 1ms " + c.args + " --check")
	cmd := exec.Command(partition, append(args, "test ! -e failing", "--", "env", "QUORUMWISE_ROLE=exec-reporter", self)...)
	cmd.Dir = t.TempDir()
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != c.status || !regexp.MustCompile("(?s)"+c.output).Match(out) {
		t.Errorf("%s, want %d and %q in:\n%s", cmd.ProcessState, c.status, c.output, out)
	}
}

// execVerdict is a run that must fail because of its check, although the command keeps running.
type execVerdict struct {
	name   string
	flags  string // the last one takes the check
	check  string // what the check does from the fault on
	output string
}

func (c execVerdict) run(t *testing.T, partition string, app []string) {
	dir := t.TempDir()
	output, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	defer output.Close()
	args := strings.Fields("exec follower-cut --warm-up 0 --for 200ms --after 2s --report report " + c.flags)
	args = append(args, "grep -q 'fault follower-cut' output || exit 0; "+c.check, "--")
	cmd := exec.Command(partition, append(args, app...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, output, output
	cmd.Run()
	if cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("%s, want status 1", cmd.ProcessState)
	}
	for file, want := range map[string]string{"output": c.output, "report/index.html": `status failed.*<rect class="failed".*>connected<`} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if !regexp.MustCompile("(?s)" + want).Match(text) {
			t.Errorf("want %q in %s (error: %v):\n%s", want, file, err, text)
		}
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
