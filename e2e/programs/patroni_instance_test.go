//go:build acceptance && linux

package programs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const (
	// nobody is the ID of the user and group that Patroni runs as under root, which PostgreSQL refuses.
	nobody = 65534

	// pageHosts is the value of hosts in the page's configuration.
	pageHosts = pageGateway + "," + pageSecondGateway
)

// useProxies edits the configuration so that Patroni begins with its first host, and ignores the member list.
// Patroni 3.0 needs it with passwords, because it would list the members before it logs in.
var useProxies = []string{"etcd3:\n", "etcd3:\n  use_proxies: true\n"}

// patroniRelease is an installed version of Patroni.
type patroniRelease struct {
	bin, modules string // These directories have its programs and its Python packages.
	postgresRoot string // Debian's PostgreSQL is unpacked here.

	// cluster is the etcd that this release is tested with, unless a test needs another.
	cluster cluster.Config
}

func patroni3(t testing.TB) patroniRelease {
	root := setting(t, "QUORUMWISE_PATRONI")
	return patroniRelease{bin: root + "/usr/bin", modules: root + "/usr/lib/python3/dist-packages", postgresRoot: root}
}

func patroni4(t testing.TB) patroniRelease {
	target := setting(t, "QUORUMWISE_PATRONI4")
	return patroniRelease{
		bin: target + "/bin", modules: target, postgresRoot: setting(t, "QUORUMWISE_PATRONI"),
		cluster: cluster.Config{TLS: true, Auth: true},
	}
}

// patroniGateways configures both gateways as the page says, and returns them. The caller starts them.
func (s *stage) patroniGateways() []*gateway {
	_, urls, _ := strings.Cut(recipe(s, "Patroni's gateways"), "QUORUMSHIM_ADVERTISE_CLIENT_URL=")
	urls, _, _ = strings.Cut(urls, " ")
	urls = replace(s, urls, "http://"+pageGateway, s.cluster.URL(s.gateway.address), "http://"+pageSecondGateway, s.cluster.URL(s.secondGateway.address))
	flags := []string{"--advertise-client-url", urls}
	if s.cluster.Certs() != (cluster.Certs{}) {
		lent := s.namelessCerts()
		flags = append(flags, "--cert", lent.Cert, "--key", lent.Key)
	}
	s.gateway.flags, s.secondGateway.flags = flags, flags
	return []*gateway{s.gateway, s.secondGateway}
}

// namelessCerts issues a client certificate without a common name. With passwords, etcd's JSON API accepts no other.
func (s *stage) namelessCerts() cluster.Certs {
	certs, err := s.cluster.IssueCert("")
	must(s, err)
	return certs
}

// start runs a cluster of one PostgreSQL server, and returns when that is the primary. The edits are
// pairs of old and new text for the configuration.
func (r patroniRelease) start(in *instance, edits ...string) {
	r.launch(in, edits...)
	awaitPrimary(in)
}

// launch is like start, but does not wait. It returns the directory of patroni.yml.
func (r patroniRelease) launch(in *instance, edits ...string) (home string) {
	home = unprivilegedHome(in)
	data := filepath.Join(home, "data")
	config := replace(in, patroniConfig(in, home, edits), "127.0.0.1:8008", in.listen(in.name, 8008), "127.0.0.1:5432", in.listen(in.name, 5432),
		"/service/", "/"+in.name+"/", "/usr/lib/", r.postgresRoot+"/usr/lib/", "/var/lib/postgresql/orders", data, "/run/postgresql", home,
		"/dev/watchdog", filepath.Join(home, "no-watchdog"), "initdb: [", "initdb: [no-sync, ")
	must(in, os.WriteFile(filepath.Join(home, "patroni.yml"), []byte(config), 0o644))
	in.Cleanup(func() { stopPostgreSQL(in, data) })
	in.process = in.spawn(in.name, r.command(home, "patroni", "patroni.yml"))
	return home
}

// command prepares patroni or patronictl.
func (r patroniRelease) command(home, program string, args ...string) *exec.Cmd {
	// If this process dies, SIGTERM lets Patroni stop PostgreSQL, which would outlive a SIGKILL.
	cmd := command(home, "setpriv", "--pdeathsig", "TERM")
	if os.Getuid() == 0 {
		cmd.Args = append(cmd.Args, "--reuid", strconv.Itoa(nobody), "--regid", strconv.Itoa(nobody), "--clear-groups")
	}
	cmd.Args = append(append(cmd.Args, filepath.Join(r.bin, program)), args...)
	cmd.Env = append(cmd.Env, "PYTHONPATH="+r.modules, "TZ=UTC")
	return cmd
}

// patroniConfig adapts the section etcd3 of the page's configuration to the instance's endpoints, and to the
// cluster's TLS and passwords. It copies the certificates to home, where Patroni's user can read them.
func patroniConfig(in *instance, home string, edits []string) string {
	hosts := strings.Join(in.endpoints, ",")
	if !in.isDirect() {
		hosts += "," + in.secondGateway.address
	}
	// The first pair that matches applies, so an edit can name other hosts.
	config := replace(in, recipe(in, "Patroni"), slices.Concat(edits, []string{pageHosts, hosts})...)
	if in.cluster.ClientConfig().Username != "" {
		config = replace(in, config, "# username: USER", "username: "+cluster.AppUser, "# password: PASSWORD", "password: "+cluster.AppPassword)
	}
	if in.cluster.Certs() == (cluster.Certs{}) {
		return config
	}
	certs := in.namelessCerts()
	files := map[string]string{"cacert": certs.CA}
	if in.isDirect() {
		// The members require a client certificate, which the gateway lends to its own clients.
		files["cert"], files["key"] = certs.Cert, certs.Key
	}
	var lines string
	for option, source := range files {
		contents, err := os.ReadFile(source)
		must(in, err)
		must(in, os.WriteFile(filepath.Join(home, option+".pem"), contents, 0o644))
		lines += fmt.Sprintf("  %s: %[1]s.pem\n", option)
	}
	return replace(in, config, "# protocol: https", "protocol: https", "  # cacert: ca.pem\n", lines)
}

// awaitPrimary waits until a launched Patroni leads, and then begins to record its work.
func awaitPrimary(in *instance) {
	awaitPatroniLog(in, "the leader with the lock")
	api := "http://" + in.listen(in.name, 8008)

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

// awaitPatroniLog ends the test if Patroni exits before it has logged the text.
func awaitPatroniLog(in *instance, text string) {
	in.await(fmt.Sprintf("%s logs %q", in.name, text), func() bool {
		if hasExited(in.process) {
			in.Fatalf("%s has exited instead of logging %q", in.name, text)
		}
		return strings.Contains(in.process.Output(), text)
	})
}

// currentHost returns the host:port that Patroni has turned to last.
func currentHost(in *instance) (host string) {
	for _, match := range regexp.MustCompile(`Selected new etcd server https?://(\S+)`).FindAllStringSubmatch(in.process.Output(), -1) {
		host = match[1]
	}
	return host
}

// unprivilegedHome returns a directory for a program that runs as nobody under root, and so could not enter those of TempDir.
func unprivilegedHome(t testing.TB) string {
	home, err := os.MkdirTemp("", "program")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(home)) })
	if os.Getuid() == 0 {
		must(t, os.Chown(home, nobody, nobody))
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
