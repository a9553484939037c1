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
	"slices"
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

	// pastPatroniLease outlasts the ttl of the page's configuration, which is 30 s.
	pastPatroniLease = 35 * time.Second

	// nobody is the ID of the user and group that Patroni runs as under root, which PostgreSQL refuses.
	nobody = 65534
)

func TestPatroni(t *testing.T) {
	compare(t, patroni(setting(t, "QUORUMWISE_PATRONI")))
}

func patroni(root string) program {
	return program{
		start: func(in *instance) {
			startPatroni(in, root)
			in.startFeed(reloadInterval) // Each change makes Patroni run its loop, which renews the lease.
		},
		hasTwoGateways: true,
		stream:         "Watch",
		cutLength:      2 * patroniLoop,
		failoverLimit:  slowFailover,
		short:          []string{"follower-cut"},
	}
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
			idle := program{stream: "Watch", hasTwoGateways: true, start: func(in *instance) { startPatroniWithPassword(in, root) }}
			idle.cluster = cluster.Config{Auth: true, EtcdFlags: []string{"--auth-token-ttl", fmt.Sprint(tokenTTL.Seconds())}}
			p := startPair(t, idle)
			time.Sleep(tokenTTL + 2*time.Second) // etcd looks for expired tokens once a second.
			_, behind := p.play(func(p *pair) {
				for _, m := range p.cluster.Members() {
					p.stall(m)
					p.gateway.awaitHealthy()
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

// Each gateway is down in turn, for longer than Patroni's lease lasts. A partition must then cost Patroni as little
// as it does without a restart.
func TestPatroniStaysProtectedAfterItsGatewaysRestart(t *testing.T) {
	root := setting(t, "QUORUMWISE_PATRONI")
	skipIfShort(t)
	t.Parallel()
	for name, hasSockets := range map[string]bool{"by-hand": false, "socket-units": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &pair{stage: newStage(t, cluster.Config{}), program: patroni(root)}
			gateways := []*gateway{p.gateway, p.secondGateway}
			for _, g := range gateways {
				if hasSockets {
					g.holdSocket()
				}
				g.start()
			}
			p.behind = p.newInstance("behind", p.gateway.address)
			p.program.start(p.behind)
			// This control shows that the outage is long enough to demote a Patroni that has no other gateway.
			single := p.newInstance("single", p.gateway.address)
			startPatroni(single, root, ","+pageSecondGateway, "")

			began := time.Now()
			for _, g := range gateways {
				g.process.Stop(setupTimeout)
				time.Sleep(pastPatroniLease)
				g.start()
				time.Sleep(aftermath)
				single.process.Kill() // It has had its outage, and its watch would be mistaken for the other's.
			}
			restarts := p.behind.measure(began, time.Now())
			t.Logf("restarts: %v", restarts)
			if len(restarts.losses) > 0 {
				t.Fatal("want no loss in the restarts")
			}
			if !wasDemoted(single) {
				t.Error("Patroni has kept its primary with one gateway, so the page's advice is needless")
			}

			p.behind.startFeed(reloadInterval)
			cut := p.cutTheWatchedFollower()
			t.Logf("follower-cut: %v", cut)
			if len(cut.failures) > 0 || len(cut.losses) > 0 || cut.longestWait() >= p.program.failoverLimit {
				t.Errorf("want no failure, no loss, and waits under %v", p.program.failoverLimit)
			}
		})
	}
}

// cutTheWatchedFollower makes the member with the cluster's only watch a follower, and cuts it off. It returns
// what that has cost the instance behind the gateway. The pair needs no direct instance.
func (p *pair) cutTheWatchedFollower() figures {
	p.await("a follower has the only watch", func() bool {
		watched := slices.DeleteFunc(p.cluster.Members(), func(m *cluster.Member) bool { return p.hasStreams(m, 0) })
		if len(watched) != 1 {
			return false
		}
		p.target = watched[0]
		p.setRole(false)
		settled := time.Now()
		p.await("the instance works", func() bool { return p.behind.worksSince(settled) })
		return p.leader() != p.target && p.hasStreams(p.target, 1)
	})
	began := time.Now()
	p.cut()
	time.Sleep(aftermath)
	return p.behind.measure(began, time.Now())
}

// startPatroni runs a cluster of one PostgreSQL server, and returns when that is the primary. The edits are
// pairs of old and new text for the configuration.
func startPatroni(in *instance, root string, edits ...string) {
	home := patroniHome(in)
	api, data := "http://"+in.listen(in.name, 8008), filepath.Join(home, "data")
	config := replace(in, recipe(in, "Patroni"), edits...)
	if in.isDirect() {
		config = replace(in, config, pageGateway+","+pageSecondGateway, strings.Join(in.endpoints, ","))
	} else {
		config = replace(in, config, pageGateway, in.gateway.address)
		config = strings.ReplaceAll(config, pageSecondGateway, in.secondGateway.address)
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

func startPatroniWithPassword(in *instance, root string) {
	startPatroni(in, root, "# username: USER", "username: "+cluster.AppUser, "# password: PASSWORD", "password: "+cluster.AppPassword)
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
