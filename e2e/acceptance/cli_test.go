//go:build acceptance

package acceptance

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// cliRun runs quorumshim in a shell that is set up for etcdctl.
func cliRun(t *testing.T, c *cluster.Cluster, args ...string) (string, error) {
	cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "shim", args...)
	must(t, err)
	cmd.Env = append(cmd.Environ(), "ETCDCTL_ENDPOINTS="+strings.Join(c.Endpoints(), "\n"), "ETCDCTL_COMMAND_TIMEOUT=20s",
		"ETCDCTL_CACERT="+c.Certs().CA, "ETCDCTL_CERT="+c.Certs().Cert, "ETCDCTL_KEY="+c.Certs().Key,
		"ETCDCTL_USER="+cluster.RootUser+":"+cluster.RootPassword)
	out, err := cmd.CombinedOutput()
	t.Logf("quorumshim %s: %v\n%s", strings.Join(args, " "), err, out)
	return string(out), err
}

// cliStartShim starts a shim from an environment file that describes the member.
func cliStartShim(t *testing.T, c *cluster.Cluster, m *cluster.Member) {
	dir := t.TempDir()
	config, password := filepath.Join(dir, "etcd.env"), filepath.Join(dir, "password")
	certs := m.Certs()
	must(t, os.WriteFile(config, fmt.Appendf(nil, "ETCD_LISTEN_CLIENT_URLS=%q\nETCD_CERT_FILE=%q\nETCD_KEY_FILE=%q\nETCD_TRUSTED_CA_FILE=%q\n",
		c.URL(m.Client().Endpoints()[0]), certs.Cert, certs.Key, certs.CA), 0o600))
	must(t, os.WriteFile(password, []byte(cluster.AppPassword+"\n"), 0o600))
	listen, err := c.Network().Listen(m.Name, cluster.ShimPort) // A relay occupies port 2378.
	must(t, err)
	cmd, err := cluster.Role(c.Network(), m.Name, "shim", "serve", "--etcd-config", config, "--listen", listen,
		"--user", cluster.AppUser, "--password-file", password, "--drop-late-writes=false")
	must(t, err)
	shim, err := cluster.Spawn(cmd, filepath.Join(dir, "log"))
	must(t, err)
	t.Cleanup(func() {
		shim.Kill()
		if t.Failed() {
			t.Log(shim.Output())
		}
	})
}

func TestCLIFindsAndDrainsASlowLeaderWithTLSAndPasswords(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{TLS: true, Auth: true, SlowDisks: true, ElectionTimeout: 2 * time.Second})
	for _, m := range c.Members() {
		cliStartShim(t, c, m)
	}
	leader := leaderOf(t, c)
	must(t, leader.SlowDisk(200*time.Millisecond))
	slow := regexp.MustCompile("warning: " + leader.Name + ": slow disk.*\n.*--move-slow-leader")
	eventually(t, setupTimeout, "status names the slow leader", func() bool {
		for range 3 {
			_, err := leader.Client().Put(t.Context(), "key", "value")
			must(t, err)
		}
		out, err := cliRun(t, c, "status")
		return err == nil && strings.Count(out, " yes ") == 3 && slow.MatchString(out)
	})
	must(t, leader.SlowDisk(0))

	drain := []string{"drain", leader.Name, "--endpoints", leader.Endpoint(), "--drain-time=0"}
	out, err := cliRun(t, c, append(drain, "--user", cluster.AppUser+":"+cluster.AppPassword, "--", "true")...)
	if err == nil || !strings.Contains(out, "role root") {
		t.Error("a user without the role root was not told to use one")
	}
	out, err = cliRun(t, c, append(drain, "--", "true")...)
	if err != nil || !strings.Contains(out, "clients to leave") || leaderOf(t, c) == leader {
		t.Error("root did not drain the leader")
	}
}

func TestCLIReportsAShimWithoutALogin(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Auth: true, Shims: 1, ShimFlags: []string{"--user="}})
	eventually(t, setupTimeout, "status reports the missing login", func() bool {
		out, err := cliRun(t, c, "status", "--cluster", "-w", "json")
		return err == nil && strings.Count(out, `"no_login"`) == 1 && strings.Count(out, `"no_shim"`) == 2
	})
	if out, err := cliRun(t, c, "status", "--cluster", "--user="); err == nil || !strings.Contains(out, "give --user") {
		t.Error("an operator without a login was not told to log in")
	}
}
