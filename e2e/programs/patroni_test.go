//go:build acceptance && linux

package programs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const (
	// patroniLoop is the default of loop_wait. An idle Patroni renews its lease that often.
	patroniLoop = 10 * time.Second

	// nobody is the ID of the user and group that Patroni runs as under root, which PostgreSQL refuses.
	nobody = 65534
)

func TestPatroni(t *testing.T) {
	root := setting(t, "QUORUMWISE_PATRONI")
	compare(t, program{
		start: func(in *instance) {
			startPatroni(in, root)
			in.startFeed(reloadInterval) // Each change makes Patroni run its loop, which renews the lease.
		},
		stream:        "Watch",
		cutLength:     2 * patroniLoop,
		failoverLimit: slowFailover,
		short:         []string{"follower-cut"},
	})
}

// Each member expires a token by itself, so those that Patroni does not use forget it. Patroni does not log in
// again when a renewal is refused, but demotes its primary.
func TestPatroniWithAnOldTokenSurvivesStalls(t *testing.T) {
	root := setting(t, "QUORUMWISE_PATRONI")
	t.Parallel()
	const tokenTTL = 30 * time.Second // The gateway extends tokens every 20 s.
	runs := 3
	if testing.Short() {
		runs = 1
	}
	for run := range runs {
		t.Run(strconv.Itoa(run+1), func(t *testing.T) {
			t.Parallel()
			idle := program{stream: "Watch", start: func(in *instance) {
				startPatroni(in, root, "# username: USER", "username: "+cluster.AppUser, "# password: PASSWORD", "password: "+cluster.AppPassword)
			}}
			p := startPair(t, idle, cluster.Config{Auth: true, EtcdFlags: []string{"--auth-token-ttl", fmt.Sprint(tokenTTL.Seconds())}})
			time.Sleep(tokenTTL + 2*time.Second) // etcd looks for expired tokens once a second.
			_, behind := p.play(func(p *pair) {
				for _, m := range p.cluster.Members() {
					p.stall(m)
					p.awaitHealthy()
					time.Sleep(aftermath) // The gateway tolerates a stall that follows an ejection at once.
				}
				time.Sleep(patroniLoop)
			})
			if len(behind.failures) > 0 || len(behind.losses) > 0 {
				t.Error("want no failure and no loss through the gateway")
			}
		})
	}
}

func TestPatroniNeedsTheMembersListedWhileTheGatewayIsDown(t *testing.T) {
	root := setting(t, "QUORUMWISE_PATRONI")
	skipIfShort(t)
	t.Parallel()
	s := newStage(t, cluster.Config{})
	s.startGateway()
	listed, unlisted := s.newInstance("listed", s.address), s.newInstance("unlisted", s.address)
	startPatroni(listed, root)
	startPatroni(unlisted, root, ","+pageMembers, "")

	began := time.Now()
	s.gateway.Kill()
	time.Sleep(45 * time.Second)
	s.startGateway()
	ended := time.Now()
	if f := listed.measure(began, ended); len(f.losses) > 0 {
		t.Errorf("with the members listed: %v", f)
	}
	if !wasDemoted(unlisted) {
		t.Error("Patroni has kept its primary without the members listed, so the page's advice is needless")
	}

	// Patroni stays at the member that it has fallen back to. When that fails, it tries the first of its hosts.
	fallback := s.cluster.Members()[0]
	must(t, s.cluster.SetPeerFault(fallback, cluster.Fault{Drop: true}))
	s.await("Patroni returns to the gateway", func() bool {
		return strings.Count(listed.process.Output(), "Selected new etcd server http://"+s.address) > 1
	})
}

// startPatroni runs a cluster of one PostgreSQL server, and returns when that is the primary. The edits are
// pairs of old and new text for the configuration.
func startPatroni(in *instance, root string, edits ...string) {
	home := patroniHome(in)
	api, data := "http://"+in.listen(in.name, 8008), filepath.Join(home, "data")
	config := replace(in, recipe(in, "Patroni"), edits...)
	if in.isDirect() {
		config = replace(in, config, pageGateway+","+pageMembers, strings.Join(in.endpoints, ","))
	} else {
		config = replace(in, config, pageGateway, in.address)
		config = strings.ReplaceAll(config, pageMembers, strings.Join(hostPorts(in.cluster.Members()), ","))
	}
	config = replace(in, config, "127.0.0.1:8008", in.listen(in.name, 8008), "127.0.0.1:5432", in.listen(in.name, 5432),
		"/service/", "/"+in.name+"/", "/usr/lib/", root+"/usr/lib/", "/var/lib/postgresql/orders", data, "/run/postgresql", home,
		"/dev/watchdog", filepath.Join(home, "no-watchdog"))
	must(in, os.WriteFile(filepath.Join(home, "patroni.yml"), []byte(config), 0o644))

	// If this process dies, SIGTERM lets Patroni stop PostgreSQL, which would outlive a SIGKILL.
	args := []string{"--pdeathsig", "TERM"}
	if os.Getuid() == 0 {
		args = append(args, "--reuid", strconv.Itoa(nobody), "--regid", strconv.Itoa(nobody), "--clear-groups")
	}
	cmd := command(home, "setpriv", append(args, root+"/usr/bin/patroni", "patroni.yml")...)
	cmd.Env = append(cmd.Env, "PYTHONPATH="+root+"/usr/lib/python3/dist-packages", "TZ=UTC")
	in.Cleanup(func() { stopPostgreSQL(in, data) })
	in.process = in.spawn(in.name, cmd)
	in.await(in.name+" leads", func() bool { return strings.Contains(in.process.Output(), "the leader with the lock") })

	// The feed changes the cluster's dynamic configuration, as patronictl edit-config does. Patroni ignores the extra field.
	in.feed = &feed{key: "/" + in.name + "/orders/config", format: `{"fed": %d}`}
	in.repeat(2*pause, func(ctx context.Context) {
		var config struct{ Fed int64 }
		if body, err := request(ctx, http.MethodGet, api+"/config", ""); err == nil && json.Unmarshal([]byte(body), &config) == nil {
			in.observe(config.Fed)
		}
	})
	in.inspect = func(f *figures, since time.Time) {
		f.failures = append(f.failures, errorLines(in, since)...)
		if _, err := request(in.Context(), http.MethodGet, api+"/primary", ""); err != nil || wasDemoted(in) {
			f.losses = append(f.losses, "the primary was demoted")
		}
	}
}

// patroniHome returns a directory for Patroni's user, who could not enter those of TempDir.
func patroniHome(in *instance) string {
	home, err := os.MkdirTemp("", "patroni")
	must(in, err)
	in.Cleanup(func() { must(in, os.RemoveAll(home)) })
	if os.Getuid() == 0 {
		must(in, os.Chown(home, nobody, nobody))
	}
	return home
}

// stopPostgreSQL ends the server that a killed Patroni has left running. The server removes its PID file last.
func stopPostgreSQL(in *instance, data string) {
	file := filepath.Join(data, "postmaster.pid")
	contents, _ := os.ReadFile(file)
	firstLine, _, _ := strings.Cut(string(contents), "\n")
	pid, err := strconv.Atoi(firstLine)
	if err != nil || pid <= 0 || syscall.Kill(pid, syscall.SIGQUIT) != nil {
		return
	}
	if !holdsWithin(context.Background(), setupTimeout, func() bool { _, err := os.Stat(file); return errors.Is(err, os.ErrNotExist) }) {
		in.Errorf("PostgreSQL is still running as process %d", pid)
	}
}

func wasDemoted(in *instance) bool {
	return strings.Contains(strings.ToLower(in.process.Output()), "demoting self")
}

// errorLines returns what Patroni has logged as an error. PostgreSQL's lines in the same log have another format.
func errorLines(in *instance, since time.Time) (failures []failure) {
	for line := range strings.Lines(in.process.Output()) {
		stamp, message, isError := strings.Cut(line, " ERROR: ")
		if at, err := time.Parse("2006-01-02 15:04:05,000", stamp); isError && err == nil && at.After(since) {
			failures = append(failures, failure{at, "log", strings.TrimSpace(message)})
		}
	}
	return failures
}
