//go:build acceptance

package acceptance

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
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
	cloneDockerfile = "servershim/deploy/Dockerfile"
	imageCABundle   = "etc/ssl/cert.pem"
)

// testImage is an image in a store of its own. buildah runs at the clients' host, from where it reaches no registry.
type testImage struct {
	t              *testing.T
	cluster        *cluster.Cluster
	context, store string
	container      string
}

// newTestImage starts a cluster, and prepares a build context that holds the program.
func newTestImage(t *testing.T, cfg cluster.Config) *testImage {
	program := os.Getenv("QUORUMWISE_IMAGE_PROGRAM")
	if program == "" {
		t.Skip("needs buildah and a staged release: run .ci/run image")
	}
	cfg.Network = hostsNetwork(t)
	i := &testImage{t: t, cluster: start(t, cfg), context: t.TempDir(), store: t.TempDir()}
	i.addFile("quorumshim", program)
	return i
}

func (i *testImage) addFile(name, source string) {
	path := filepath.Join(i.context, name)
	must(i.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(i.t, os.WriteFile(path, []byte(contentOf(i.t, source)), 0o755))
}

func (i *testImage) buildahCommand(args ...string) *exec.Cmd {
	storage := []string{"--storage-driver=vfs", "--root", i.store + "/root", "--runroot", i.store + "/run"}
	cmd, err := i.cluster.Network().Command(cluster.ClientHost, "buildah", append(storage, args...)...)
	must(i.t, err)
	cmd.Env = append(cmd.Env, "BUILDAH_ISOLATION=chroot", "TMPDIR="+i.store)
	return cmd
}

func (i *testImage) buildah(args ...string) string {
	i.t.Helper()
	var stderr strings.Builder
	cmd := i.buildahCommand(args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		i.t.Fatalf("buildah %q: %v: %s", args, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (i *testImage) build(dockerfile string) {
	path, err := filepath.Abs(filepath.Join(repositoryRoot, dockerfile))
	must(i.t, err)
	i.buildah("build", "--pull-never", "-f", path, "-t", "quorumshim", i.context)
	i.container = i.buildah("from", "--pull-never", "quorumshim")
}

// runAsBothUsers runs the gateway as the image's default user, and as the sidecar's.
func (i *testImage) runAsBothUsers(flags ...string) {
	i.runGateway(flags, 0) // Manifests that mount kubeadm's keys rely on root as the default.
	i.runGateway(flags, 65532, "--cap-drop=ALL", "--user=65532:65532")
}

func (i *testImage) runGateway(flags []string, wantUser int, options ...string) {
	metrics, err := i.cluster.Network().Listen(cluster.ClientHost, gatewayMetricsPort)
	must(i.t, err)
	command := []string{"gateway", "--grpc", "--metrics-listen", metrics, "--endpoints", strings.Join(i.cluster.Endpoints(), ",")}
	// buildah run ignores the entry point.
	entryPoint := strings.Fields(i.buildah("inspect", "--format={{range .OCIv1.Config.Entrypoint}}{{.}} {{end}}", i.container))
	args := slices.Concat([]string{"run"}, options, []string{i.container, "--"}, entryPoint, command, flags)
	buildah := spawnUntilCleanup(i.t, i.buildahCommand(args...))
	eventually(i.t, setupTimeout, "the gateway has three healthy members", func() bool {
		code, page, _ := getPageWithStatus("http://" + metrics + "/health")
		return code == http.StatusOK && strings.Count(page, " healthy") == 3
	})
	gateway := lastDescendant(i.t, buildah.Pid())
	defer func() {
		must(i.t, syscall.Kill(gateway, syscall.SIGTERM))
		if code := buildah.ExitCode(); code != 0 {
			i.t.Errorf("the container has exited with %d after SIGTERM", code)
		}
	}()
	if status := contentOf(i.t, fmt.Sprintf("/proc/%d/status", gateway)); !strings.Contains(status, fmt.Sprintf("\nUid:\t%d\t", wantUser)) {
		i.t.Errorf("the gateway does not run as user %d:\n%s", wantUser, status)
	}
}

// spawnUntilCleanup starts a process that ends with the test. A failed test shows its output.
func spawnUntilCleanup(t *testing.T, cmd *exec.Cmd) *cluster.Process {
	process, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "log"))
	must(t, err)
	t.Cleanup(func() {
		process.Stop(5 * time.Second)
		if out := process.Output(); t.Failed() {
			t.Log(out[max(0, len(out)-2000):])
		}
	})
	return process
}

// lastDescendant follows a chain of processes that have one child each.
func lastDescendant(t *testing.T, pid int) int {
	out, _ := exec.Command("pgrep", "-P", strconv.Itoa(pid)).Output() // It fails if there is no child.
	if len(out) == 0 {
		return pid
	}
	child, err := strconv.Atoi(strings.TrimSpace(string(out)))
	must(t, err)
	return lastDescendant(t, child)
}

func TestImageVerifiesEtcdWithItsCABundle(t *testing.T) {
	i := newTestImage(t, cluster.Config{TLS: true})
	certs := i.cluster.Certs()
	i.addFile("image/"+imageCABundle, certs.CA)
	i.addFile("image/client.pem", certs.Cert)
	i.addFile("image/client.key", certs.Key)
	i.build(cloneDockerfile)
	i.runAsBothUsers("--cert=/client.pem", "--key=/client.key", "--lend-certificate")
}

func TestImageOfAReleaseRunsTheGateway(t *testing.T) {
	type goreleaser struct {
		Dockers []struct {
			Dockerfile string
			ExtraFiles []string `json:"extra_files"`
		}
	}
	i, config := newTestImage(t, cluster.Config{}), parseYAML[goreleaser](t, contentOf(t, filepath.Join(repositoryRoot, ".goreleaser.yaml"))).Dockers[0]
	for _, dir := range config.ExtraFiles {
		must(t, os.CopyFS(filepath.Join(i.context, dir), os.DirFS(filepath.Join(repositoryRoot, dir))))
	}
	i.build(config.Dockerfile)
	root := i.buildah("mount", i.container)
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(contentOf(t, filepath.Join(root, imageCABundle)))) {
		t.Error("the CA bundle has no certificate")
	}
	for _, licence := range []string{"ca-certificates/copyright", "quorumshim/go/LICENSE"} {
		if _, err := os.Stat(filepath.Join(root, "usr/share/licenses", licence)); err != nil {
			t.Error(err)
		}
	}
	i.runAsBothUsers()
}
