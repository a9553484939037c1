//go:build acceptance && linux

package programs

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// rehearsal is a user's scratch directory and environment, for one script of the manual.
type rehearsal struct {
	*testing.T
	home string
	path []string // These directories come first in PATH.
	env  []string
}

// The rehearsals run all at once, because they mostly wait. They run apart from the parallel tests, whose timing
// their checks would disturb.
func TestRehearsalsWorkAsWritten(t *testing.T) {
	skipIfShort(t)
	patroni, rabbitMQ, weed := patroni4(t), setting(t, "QUORUMWISE_RABBITMQ"), setting(t, "QUORUMWISE_SEAWEEDFS")
	tools := rehearsalTools(t)

	var running sync.WaitGroup
	for name, prepare := range map[string]func(*rehearsal){
		"Patroni":   func(r *rehearsal) { r.preparePatroni(patroni) },
		"RabbitMQ":  func(r *rehearsal) { r.prepareRabbitMQ(rabbitMQ) },
		"SeaweedFS": func(r *rehearsal) { r.prepareSeaweedFS(weed) },
	} {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				r := &rehearsal{T: t, home: unprivilegedHome(t), path: []string{tools}}
				prepare(r)
				r.write("gateway.sh", r.readDoc("rehearsal/gateway.sh"))
				r.write("rehearse.sh", r.readDoc("rehearsal/"+strings.ToLower(name)+".sh"))
				r.run(r.checkOf(name))
				r.checkCertificate()
			})
		})
	}
	running.Wait()
}

// rehearsalTools returns a directory with partition and quorumshim, or skips the test.
func rehearsalTools(t *testing.T) string {
	if os.Getuid() != 0 {
		t.Skip("the scripts have fixed ports, so each needs a network namespace, which needs root")
	}
	tools := unprivilegedHome(t)
	if output, err := exec.Command("go", "build", "-ldflags=-w", "-o", tools, "../partition", "../../servershim/cmd/quorumshim").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, output)
	}
	return tools
}

func (r *rehearsal) preparePatroni(release patroniRelease) {
	r.write("patroni.yml", replace(r, recipe(r, "Patroni"), "/usr/lib/", release.postgresRoot+"/usr/lib/", "/run/postgresql", r.home,
		"/dev/watchdog", filepath.Join(r.home, "no-watchdog")))
	r.path, r.env = append(r.path, release.bin), []string{"PYTHONPATH=" + release.modules}
}

func (r *rehearsal) prepareRabbitMQ(root string) {
	r.write("rabbitmq.conf", recipe(r, "RabbitMQ"))
	r.path = append(r.path, r.home, onlyMatch(r, root+"/usr/lib/rabbitmq/lib/*/sbin"), onlyMatch(r, root+"/usr/lib/erlang/erts-*/bin"))
	// The address of the machine's own name does not exist in the namespace.
	r.env = append(linkErl(r, root, r.home), "LANG=C.UTF-8", "RABBITMQ_NODENAME=rabbit@localhost")
	// Erlang's idle schedulers spin and yield by default, which on a busy machine delays the boot past the start timeout.
	r.env = append(r.env, "ERL_FLAGS=+sbwt none +sbwtdcpu none +sbwtdio none")
}

func (r *rehearsal) prepareSeaweedFS(weed string) {
	r.write("filer.toml", recipe(r, "SeaweedFS"))
	r.path = append(r.path, filepath.Dir(weed))
	// The servers leave their Unix sockets behind.
	r.Cleanup(func() {
		sockets, _ := filepath.Glob("/tmp/seaweedfs-*.sock")
		for _, socket := range sockets {
			var file syscall.Stat_t
			if syscall.Lstat(socket, &file) == nil && file.Uid == nobody {
				must(r, os.Remove(socket))
			}
		}
	})
}

func (r *rehearsal) write(name, contents string) {
	must(r, os.WriteFile(filepath.Join(r.home, name), []byte(contents), 0o644))
}

func (r *rehearsal) readDoc(name string) string {
	contents, err := os.ReadFile(filepath.Join("../../docs", name))
	must(r, err)
	return string(contents)
}

// checkOf returns the page's CHECK for a program.
func (r *rehearsal) checkOf(program string) string {
	row := regexp.MustCompile(`(?m)^\| ` + program + " \\| `(.*?)`").FindStringSubmatch(r.readDoc("partition-testing.md"))
	if row == nil {
		r.Fatalf("docs/partition-testing.md has no CHECK for %s", program)
	}
	return row[1]
}

// run runs the page's command.
func (r *rehearsal) run(check string) {
	const end = "-- sh rehearse.sh"
	line := regexp.MustCompile(`(?s)(RESTART_AFTER=.*?)` + end).FindStringSubmatch(r.readDoc("partition-testing.md"))
	if line == nil {
		r.Fatal("docs/partition-testing.md has no command for a rehearsal")
	}
	r.env = append(r.env, "CHECK="+check)
	output := r.runIsolated(line[1] + "--strict " + end)
	r.Log(regexp.MustCompile("downtime: .*").FindString(output))
	if starts := strings.Count(output, "msg=listening"); starts != 2 {
		r.Errorf("the gateway has started %d times, want 2:\n%s", starts, output)
	}
}

// runIsolated runs a shell command as nobody, with a loopback of its own. The PID namespace ends all that it starts.
func (r *rehearsal) runIsolated(line string) (output string) {
	enter := fmt.Sprintf(`ip link set lo up && exec setpriv --pdeathsig KILL --reuid %d --regid %[1]d --clear-groups sh -c "$0"`, nobody)
	cmd := command(r.home, "unshare", "--net", "--ipc", "--pid", "--mount-proc", "--kill-child", "sh", "-c", enter, line)
	cmd.Env = append(cmd.Env, "PATH="+strings.Join(r.path, ":")+":/usr/bin:/bin", "TMPDIR="+r.home)
	cmd.Env = append(cmd.Env, r.env...)
	p, err := cluster.Spawn(cmd, filepath.Join(r.TempDir(), "log"))
	must(r, err)
	defer p.Kill()
	if !holdsWithin(r.Context(), 2*setupTimeout, func() bool { return hasExited(p) }) || p.ExitCode() != 0 {
		r.Fatalf("the rehearsal has not passed:\n%s", p.Output())
	}
	return p.Output()
}

func (r *rehearsal) checkCertificate() {
	served, err := tls.LoadX509KeyPair(filepath.Join(r.home, "test.pem"), filepath.Join(r.home, "test.key"))
	must(r, err)
	if served.Leaf.IsCA {
		r.Error("the gateway's certificate is a CA's, which rustls rejects")
	}
}
