//go:build acceptance && linux

package acceptance

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"debug/elf"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// installation is a host's file system, in a temporary directory.
type installation struct {
	t     *testing.T
	root  string
	units string // The directory of the systemd units, relative to root.

	deb, archive string // The files that it can be installed from.
}

const (
	gatewaySettings    = "etc/quorumshim-gateway.env"
	credentialsExample = "servershim/deploy/quorumshim-gateway.tls.conf"
)

// releaseDirectory returns where GoReleaser has put its output, or skips the test.
func releaseDirectory(t *testing.T) string {
	dir := os.Getenv("QUORUMWISE_RELEASE")
	if dir == "" {
		t.Skip("QUORUMWISE_RELEASE names no directory: run .ci/run release")
	}
	return dir
}

func releaseFile(t *testing.T, pattern string) string {
	dir := releaseDirectory(t)
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(names) != 1 {
		t.Fatalf("want one %s in %s, found %q (error: %v)", pattern, dir, names, err)
	}
	return names[0]
}

// hostFile returns the package or archive for this machine.
func hostFile(t *testing.T, extension string) string {
	return releaseFile(t, "quorumshim_*_linux_"+runtime.GOARCH+extension)
}

func contentOf(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func newInstallation(t *testing.T) *installation {
	i := &installation{t: t, root: t.TempDir(), deb: hostFile(t, ".deb"), archive: hostFile(t, ".tar.gz")}
	i.run("mkdir", "-p", "etc/systemd/system", "usr/local/bin", "var/lib/dpkg", "unpacked")
	return i
}

func (i *installation) path(name string) string { return filepath.Join(i.root, name) }

// run runs a command in the root, and takes the default answer if it asks a question.
func (i *installation) run(program string, args ...string) string {
	i.t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdin = i.root, strings.NewReader("\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		i.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func (i *installation) installDeb() {
	i.units = "usr/lib/systemd/system"
	i.dpkg("--install", i.deb)
}

func (i *installation) dpkg(action, operand string) {
	i.t.Helper()
	i.run("dpkg", "--root", i.root, "--log", i.path("dpkg.log"), "--force-not-root", "--force-script-chrootless", action, operand)
}

// installArchive follows docs/install.md.
func (i *installation) installArchive() {
	i.units = "etc/systemd/system"
	i.run("tar", "-xf", i.archive, "-C", "unpacked", "--strip-components=1")
	i.run("install", "unpacked/quorumshim", "usr/local/bin")
	i.run("sh", "-c", `cp unpacked/systemd/quorumshim-gateway*.service unpacked/systemd/quorumshim-gateway*.socket "$0"`, i.units)
	i.run("sh", "-c", `test -e "$0" || install -m 600 unpacked/systemd/quorumshim-gateway.env "$0"`, gatewaySettings)
}

func (i *installation) addSetting(line string) {
	i.run("sh", "-c", `echo "$1" >>"$0"`, gatewaySettings, line)
}

// unitText returns an installed unit. For a name such as a@b.service, it fills in the template a@.service.
func (i *installation) unitText(unit string) string {
	prefix, instance, isInstance := strings.Cut(strings.TrimSuffix(unit, filepath.Ext(unit)), "@")
	if isInstance {
		unit = prefix + "@" + filepath.Ext(unit)
	}
	return strings.NewReplacer("\\\n", " ", "%i", instance).Replace(contentOf(i.t, i.path(filepath.Join(i.units, unit))))
}

// unitSettings returns the values of all lines of one name in an installed unit. There must be at least one.
func (i *installation) unitSettings(unit, name string) (values []string) {
	text := i.unitText(unit)
	for _, match := range regexp.MustCompile(`(?m)^`+name+`=(.+)$`).FindAllStringSubmatch(text, -1) {
		values = append(values, match[1])
	}
	if values == nil {
		i.t.Fatalf("%s has no %s:\n%s", unit, name, text)
	}
	return values
}

func (i *installation) unitSetting(unit, name string) string { return i.unitSettings(unit, name)[0] }

func (i *installation) startGateway(c *cluster.Cluster) string {
	return i.startUnit(c, "quorumshim-gateway.service")
}

// startUnit runs the command of a gateway's installed unit with its environment files and a socket, as systemd
// does. It returns the socket's address.
func (i *installation) startUnit(c *cluster.Cluster, unit string) string {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(i.t, err)
	defer listener.Close()
	socket, err := listener.File()
	must(i.t, err)
	defer socket.Close()
	script := "set -a; "
	for _, file := range i.unitSettings(unit, "EnvironmentFile") {
		script += ". ." + file + "; "
	}
	script += "LISTEN_FDS=1 LISTEN_PID=$$ exec ." + i.unitSetting(unit, "ExecStart")
	cmd := executable("/bin/sh").command(i.t, c, "-c", script)
	cmd.Dir, cmd.ExtraFiles = i.root, []*os.File{socket}
	gateway, err := cluster.Spawn(cmd, i.path(unit+".log"))
	must(i.t, err)
	i.t.Cleanup(func() {
		gateway.Kill()
		if i.t.Failed() {
			i.t.Log(gateway.Output())
		}
	})
	eventually(i.t, setupTimeout, "the gateway has checked every member", func() bool {
		return strings.Count(gateway.Output(), "member is healthy") >= len(c.Members())
	})
	return listener.Addr().String()
}

// watchAtAFollower adds official clients of the gateway until the watch stream of one is at a follower.
// It also returns the number of connections that this client has opened.
func watchAtAFollower(t *testing.T, c *cluster.Cluster, gateway string) (*clientv3.Client, *cluster.Member, *atomic.Int32) {
	for range 20 {
		dials := new(atomic.Int32)
		cfg := c.ClientConfig()
		cfg.Endpoints = []string{gateway}
		cfg.DialOptions = append(cfg.DialOptions, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", gateway)
		}))
		cli := newOfficialClient(t, cfg)
		created := <-cli.Watch(harnessContext(t, setupTimeout), "quiet", clientv3.WithCreatedNotify())
		must(t, created.Err())
		for _, follower := range followersOf(t, c) {
			if follower.ID() == created.Header.GetMemberId() {
				return cli, follower, dials
			}
		}
	}
	t.Fatal("no watch is at a follower")
	return nil, nil, nil
}

// partitionAFollower requires that a watch fails over within 2 s after the gateway's hold. It reports whether the client's
// connection has survived, which tells the gRPC mode from the relay.
func partitionAFollower(t *testing.T, c *cluster.Cluster, gateway string, hold time.Duration) (connectionSurvived bool) {
	cut, limit := hold+3*time.Second, hold+2*time.Second
	cli, follower, dials := watchAtAFollower(t, c, gateway)
	silence := gatewayWatchSilence(t, c, cli, follower, cut)
	t.Logf("in a partition of %v, the watch was silent for %v", cut, silence)
	if silence > limit {
		t.Errorf("want at most %v", limit)
	}
	return dials.Load() == 1
}

func TestInstalledGatewayFailsOverInItsMode(t *testing.T) {
	for name, install := range map[string]func(*installation){"deb": (*installation).installDeb, "archive": (*installation).installArchive} {
		t.Run(name+"/a new installation has the gRPC mode", func(t *testing.T) {
			i := newInstallation(t)
			install(i)
			c := start(t, cluster.Config{})
			i.addSetting("QUORUMSHIM_ENDPOINTS=" + strings.Join(c.Endpoints(), ","))
			if !partitionAFollower(t, c, i.startGateway(c), 0) {
				t.Error("the client had to reconnect, as with the relay")
			}
		})
		t.Run(name+"/an existing installation keeps the relay", func(t *testing.T) {
			i, c := newInstallation(t), start(t, cluster.Config{})
			i.addSetting("QUORUMSHIM_GRPC=false")
			i.addSetting("QUORUMSHIM_ENDPOINTS=" + strings.Join(c.Endpoints(), ","))
			install(i)
			if partitionAFollower(t, c, i.startGateway(c), etcdRequestTimeout) {
				t.Error("the client kept its connection, as in the gRPC mode")
			}
		})
	}
}

func TestInstalledSettingsArePrivateAndSurviveAnUpgrade(t *testing.T) {
	i := newInstallation(t)
	i.installDeb()
	if mode := i.run("stat", "-c", "%a", gatewaySettings); mode != "600\n" {
		t.Errorf("the file for the password has mode %s", mode)
	}
	i.addSetting("QUORUMSHIM_GRPC=false")
	edited := contentOf(t, i.path(gatewaySettings))
	i.installDeb()
	if got := contentOf(t, i.path(gatewaySettings)); got != edited {
		t.Errorf("the settings have become:\n%s", got)
	}
	i.dpkg("--purge", "quorumshim")
	if left := i.run("find", ".", "-name", "quorumshim-gateway.env"); left != "" {
		t.Errorf("a purge leaves the file for the password:\n%s", left)
	}
}

func TestInstalledPackageStartsNothing(t *testing.T) {
	i := newInstallation(t)
	i.run("dpkg-deb", "--control", i.deb, "control")
	if got := i.run("ls", "control"); got != "conffiles\ncontrol\nmd5sums\npostinst\npostrm\nprerm\n" {
		t.Errorf("want no trigger, and scripts only for the settings and the removal, among:\n%s", got)
	}
	if strings.Contains(contentOf(t, i.path("control/postinst")), "systemctl") {
		t.Error("the installation calls systemctl")
	}
	i.installDeb()
	if links := i.run("find", ".", "-type", "l"); links != "" {
		t.Errorf("these links could enable a unit:\n%s", links)
	}
	preset := contentOf(t, i.path("usr/lib/systemd/system-preset/90-quorumshim.preset"))
	for unit := range strings.Lines(i.run("ls", i.units)) {
		if !strings.Contains(preset, "\ndisable "+unit) {
			t.Errorf("a first boot would enable %s", unit)
		}
	}
}

func TestInstalledProgramIsStaticAndShowsTheRelease(t *testing.T) {
	var release struct{ Version string }
	must(t, json.Unmarshal([]byte(contentOf(t, releaseFile(t, "metadata.json"))), &release))
	for _, install := range []func(*installation){(*installation).installDeb, (*installation).installArchive} {
		i := newInstallation(t)
		install(i)
		program := i.path(strings.Fields(i.unitSetting("quorumshim-gateway.service", "ExecStart"))[0])
		if got, want := i.run(program, "version"), "quorumshim version v"+release.Version+"\n"; got != want {
			t.Errorf("%s prints %q, want %q", program, got, want)
		}
		file, err := elf.Open(program)
		must(t, err)
		if file.Section(".interp") != nil {
			t.Errorf("%s is linked dynamically", program)
		}
		file.Close()
	}
}

func TestInstalledShimUnitTakesItsAddressesFromTheEnvironment(t *testing.T) {
	i := newInstallation(t)
	i.installDeb()
	// A script takes the program's place, so that the test opens no fixed port.
	must(t, os.WriteFile(i.path(debLayout.program), []byte(`echo "$* $QUORUMSHIM_LISTEN $QUORUMSHIM_METRICS_LISTEN"`), 0))
	command := strings.Replace(i.unitSetting("quorumshim.service", "ExecStart"), "/"+debLayout.program, "sh "+debLayout.program, 1)
	for setting, want := range map[string]string{
		"":                                 "serve :2378 127.0.0.1:9378\n",
		"QUORUMSHIM_LISTEN=":               "serve :2378 127.0.0.1:9378\n",
		"QUORUMSHIM_LISTEN=127.0.0.1:2378": "serve 127.0.0.1:2378 127.0.0.1:9378\n",
		"QUORUMSHIM_METRICS_LISTEN=:9000":  "serve :2378 :9000\n",
	} {
		if got := i.run("sh", "-c", "set -a\n"+setting+"\n"+command); got != want {
			t.Errorf("with %q the unit runs %q, want %q", setting, got, want)
		}
	}
}

// applyDropIn copies a drop-in's credentials and sets its variables, as systemd does for the gateway.
func (i *installation) applyDropIn(text string) {
	for _, credential := range regexp.MustCompile(`(?m)^LoadCredential=(\S+):(\S+)`).FindAllStringSubmatch(text, -1) {
		i.run("install", "-D", i.path(credential[2]), "run/credentials/%n/"+credential[1])
	}
	for _, variable := range regexp.MustCompile(`(?m)^Environment=(\w+=)(\S+)`).FindAllStringSubmatch(text, -1) {
		i.addSetting(variable[1] + i.path(variable[2]))
	}
}

func TestInstalledCredentialsExampleServesTLS(t *testing.T) {
	i, c := newInstallation(t), start(t, cluster.Config{TLS: true})
	i.installArchive()
	server, err := testcert.Issue(testcert.Request{CommonName: "gateway", Hosts: []string{"127.0.0.1"}})
	must(t, err)
	i.run("install", "-D", c.Certs().CA, "etc/quorumshim/ca.pem")
	must(t, server.Write(i.path("etc/quorumshim/server.pem"), i.path("etc/quorumshim/server.key")))
	i.applyDropIn(contentOf(t, i.path("unpacked/"+credentialsExample)))
	i.run("rm", "-r", "etc/quorumshim") // The gateway's user cannot read the originals.
	i.addSetting("QUORUMSHIM_ENDPOINTS=" + strings.Join(c.Endpoints(), ","))
	i.addSetting("QUORUMSHIM_GRPC=true\nQUORUMSHIM_LEND_CERTIFICATE=true\nQUORUMSHIM_CERT=" + c.Certs().Cert + "\nQUORUMSHIM_KEY=" + c.Certs().Key)

	roots := x509.NewCertPool()
	roots.AddCert(server.Cert)
	cli := newOfficialClient(t, clientv3.Config{Endpoints: []string{i.startGateway(c)}, TLS: &tls.Config{RootCAs: roots}})
	_, err = cli.Put(harnessContext(t, setupTimeout), "key", "value")
	must(t, err)
}

func TestInstalledUnitsAreHardened(t *testing.T) {
	i := newInstallation(t)
	i.installDeb()
	for _, unit := range []string{"quorumshim.service", "quorumshim-gateway.service", "quorumshim-gateway@.service", "quorumshim-gateway-linger.service"} {
		// The threshold is ten times the exposure level.
		i.run("systemd-analyze", "security", "--offline=true", "--threshold=55", filepath.Join(i.root, i.units, unit))
	}
}

func TestInstalledFilesHaveChecksums(t *testing.T) {
	checksums := contentOf(t, releaseFile(t, "checksums.txt"))
	for _, extension := range []string{".tar.gz", ".deb", ".rpm"} {
		path := hostFile(t, extension)
		if line := fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(contentOf(t, path))), filepath.Base(path)); !strings.Contains(checksums, line) {
			t.Errorf("checksums.txt lacks %s", line)
		}
	}
}
