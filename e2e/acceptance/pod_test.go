//go:build acceptance

package acceptance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"sigs.k8s.io/yaml"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These tests run the arguments and probes of our manifests in a network namespace, which stands for the pod.

const (
	gatewaySidecarPatch = "client/gateway/gateway-sidecar.yaml"
	gatewayStaticPod    = "client/gateway/etcd-gateway.yaml"

	// sidecarURL is the endpoint that the manual gives to the application.
	sidecarURL = "http://127.0.0.1:23790"
)

// These types have those fields of the Kubernetes API that the tests read.
type (
	podController struct {
		Spec struct{ Template podManifest }
	}
	podManifest struct{ Spec podSpec }
	podSpec     struct {
		InitContainers, Containers []podContainer
		SecurityContext            podSecurity
	}
	podContainer struct {
		Name, RestartPolicy                         string
		Command, Args                               []string
		StartupProbe, LivenessProbe, ReadinessProbe *podProbe
		SecurityContext                             podSecurity
		Lifecycle                                   struct {
			PreStop struct{ Sleep struct{ Seconds int } }
		}
	}
	podSecurity struct {
		RunAsUser, RunAsGroup int
		RunAsNonRoot          *bool
	}
	podProbe    struct{ TCPSocket, HTTPGet *probeTarget }
	probeTarget struct {
		Host, Path string
		Port       int
	}
)

func parseYAML[T any](t *testing.T, text string) (parsed T) {
	t.Helper()
	must(t, yaml.Unmarshal([]byte(text), &parsed))
	return parsed
}

func shippedFile(t *testing.T, name string) string {
	return contentOf(t, filepath.Join(repositoryRoot, name))
}

// gatewaySidecar returns the shipped container, with the one change that the manual asks for.
func gatewaySidecar(t *testing.T, endpoints []string) podContainer {
	sidecar := parseYAML[podController](t, shippedFile(t, gatewaySidecarPatch)).Spec.Template.Spec.InitContainers[0]
	i := slices.IndexFunc(sidecar.Args, func(arg string) bool { return strings.HasPrefix(arg, "--endpoints=") })
	sidecar.Args[i] = "--endpoints=" + strings.Join(endpoints, ",")
	return sidecar
}

func init() {
	for name, run := range map[string]func() error{"pod-probe": runPodProbe, "pod-app": runPodApp} {
		roles[name] = func() {
			if err := run(); err != nil {
				log.Fatal(err)
			}
		}
	}
}

// runPodProbe connects to the address in its first argument. If the second is a path, it requests that page instead.
func runPodProbe() error {
	address, path := os.Args[1], os.Args[2]
	if path == "" {
		_, err := net.DialTimeout("tcp", address, time.Second)
		return err
	}
	code, page, err := getPageWithStatus("http://" + address + path)
	if code >= http.StatusBadRequest {
		return fmt.Errorf("status %d: %s", code, page)
	}
	return err
}

// runPodApp follows the member list, and writes through the sidecar.
func runPodApp() error {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	cli, err := clientv3.New(clientv3.Config{Endpoints: []string{sidecarURL}})
	if err != nil {
		return err
	}
	defer cli.Close()
	if err := cli.Sync(ctx); err != nil {
		return err
	}
	if endpoints := slices.Compact(cli.Endpoints()); !slices.Equal(endpoints, []string{sidecarURL}) {
		return fmt.Errorf("the member list leads away from the gateway, to %q", endpoints)
	}
	_, err = cli.Put(ctx, "key", "value")
	return err
}

// podHost is the network namespace of a pod.
type podHost struct {
	t       *testing.T
	network cluster.Network
	name    string
}

func (p podHost) command(role string, args ...string) *exec.Cmd {
	cmd, err := cluster.Role(p.network, p.name, role, args...)
	must(p.t, err)
	return cmd
}

func (p podHost) run(role string, args ...string) error {
	if out, err := p.command(role, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", role, args, err, out)
	}
	return nil
}

// address returns a port at the pod's IP address.
func (p podHost) address(port cluster.Port) string {
	address, err := p.network.Listen(p.name, port)
	must(p.t, err)
	return address
}

// probe runs each probe of a container once. Like the kubelet, it uses the pod's IP address unless the probe names a host.
func (p podHost) probe(c podContainer) (err error) {
	if c.LivenessProbe == nil {
		p.t.Fatalf("%s has no liveness probe", c.Name)
	}
	for _, probe := range []*podProbe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if probe == nil {
			continue
		}
		target := cmp.Or(probe.TCPSocket, probe.HTTPGet)
		address := p.address(cluster.Port(target.Port))
		if target.Host != "" {
			address = net.JoinHostPort(target.Host, strconv.Itoa(target.Port))
		}
		err = errors.Join(err, p.run("pod-probe", address, target.Path))
	}
	return err
}

// awaitHealth waits until the gateway's page /health has the status, and contains the text so many times.
func (p podHost) awaitHealth(status int, text string, times int) {
	p.t.Helper()
	eventually(p.t, setupTimeout, fmt.Sprintf("/health has status %d, and %q %d times", status, text, times), func() bool {
		code, page, _ := getPageWithStatus("http://" + p.address(gatewayMetricsPort) + "/health")
		return code == status && strings.Count(page, text) == times
	})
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

func awaitListening(t *testing.T, gateway *cluster.Process) {
	t.Helper()
	eventually(t, setupTimeout, "the gateway listens", func() bool { return strings.Contains(gateway.Output(), "listening") })
}

func TestGatewaySidecarNeedsNoQuorum(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, stopped := range map[string]int{"no quorum": 2, "etcd down": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Like a Service with a cluster IP, the load balancer keeps its address without any member.
			c := start(t, cluster.Config{Network: hostsNetwork(t), Topology: cluster.Balancer})
			pod, sidecar := podHost{t, c.Network(), cluster.ClientHost}, gatewaySidecar(t, c.Endpoints())
			if pod.probe(sidecar) == nil {
				t.Fatal("the probes pass without a gateway")
			}
			for _, m := range c.Members()[:stopped] {
				m.Etcd().Kill()
			}
			awaitListening(t, spawnUntilCleanup(t, pod.command("shim", sidecar.Args...)))
			must(t, pod.probe(sidecar))
			pod.awaitHealth(http.StatusServiceUnavailable, " healthy", 0)
			must(t, pod.probe(sidecar))

			for _, m := range c.Members()[:stopped] {
				must(t, m.Start())
			}
			pod.awaitHealth(http.StatusOK, " healthy", 3)
			must(t, pod.run("pod-app"))
			must(t, pod.run("pod-probe", pod.address(gatewayMetricsPort), "/metrics"))
			if pod.run("pod-probe", pod.address(cluster.GatewayPort), "") == nil {
				t.Error("other pods can use the gateway")
			}
		})
	}
}

func TestGatewayStaticPodNeedsNoEtcd(t *testing.T) {
	t.Parallel()
	h := kubeadmHost{t: t, network: hostsNetwork(t), dir: t.TempDir()}
	h.issueCertificates()
	manifest := strings.ReplaceAll(shippedFile(t, gatewayStaticPod), "/etc/kubernetes/pki/etcd", h.dir)
	pod, gateway := podHost{t, h.network, cluster.ClientHost}, parseYAML[podManifest](t, manifest).Spec.Containers[0]
	awaitListening(t, spawnUntilCleanup(t, pod.command("shim", gateway.Command[1:]...)))
	must(t, pod.probe(gateway))
}
