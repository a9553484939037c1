//go:build acceptance

package acceptance

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// kubeadmHost runs three members on the loopback addresses of one network namespace, where the
// standard ports of 127.0.0.1 are free.
type kubeadmHost struct {
	t       *testing.T
	network cluster.Network
	dir     string // It stands for /etc/kubernetes/pki/etcd.
}

const kubeadmHostName = "control-plane"

func (h kubeadmHost) path(name string) string { return filepath.Join(h.dir, name) }

// address returns where the test reaches a port of the host.
func (h kubeadmHost) address(port cluster.Port) string {
	address, err := h.network.Listen(kubeadmHostName, port)
	must(h.t, err)
	return address
}

func (h kubeadmHost) spawn(name, role string, args ...string) *cluster.Process {
	cmd, err := cluster.Role(h.network, kubeadmHostName, role, args...)
	must(h.t, err)
	process, err := cluster.Spawn(cmd, h.path(name+".log"))
	must(h.t, err)
	h.t.Cleanup(func() {
		process.Kill()
		if h.t.Failed() && role != "etcd" {
			h.t.Logf("%s:\n%s", name, process.Output())
		}
	})
	return process
}

// issueCertificates writes the files under kubeadm's names, and returns those of a client.
func (h kubeadmHost) issueCertificates() cluster.Certs {
	ca, err := testcert.Issue(testcert.Request{CommonName: "etcd-ca"})
	must(h.t, err)
	must(h.t, ca.Write(h.path("ca.crt"), h.path("ca.key")))
	outside, _, err := net.SplitHostPort(h.address(cluster.GatewayPort))
	must(h.t, err)
	for name, hosts := range map[string][]string{"server": {"127.0.0.1", "127.0.1.1", "127.0.1.2", "127.0.1.3", outside}, "healthcheck-client": nil} {
		pair, err := testcert.Issue(testcert.Request{Issuer: ca, CommonName: name, Hosts: hosts})
		must(h.t, err)
		must(h.t, pair.Write(h.path(name+".crt"), h.path(name+".key")))
	}
	return cluster.Certs{CA: h.path("ca.crt"), Cert: h.path("healthcheck-client.crt"), Key: h.path("healthcheck-client.key")}
}

// startMember starts etcd on 127.0.1.N and the other URLs, and a shim that is given only its manifest.
func (h kubeadmHost) startMember(n int, otherURLs ...string) {
	name, client, peer := fmt.Sprint("m", n), fmt.Sprintf("https://127.0.1.%d:2379", n), fmt.Sprintf("http://127.0.1.%d:2380", n)
	flags := []string{
		"--name=" + name, "--data-dir=" + h.path(name), "--unsafe-no-fsync=true",
		"--listen-client-urls=" + strings.Join(append(otherURLs, client), ","), "--advertise-client-urls=" + client,
		"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer,
		"--initial-cluster=m1=http://127.0.1.1:2380,m2=http://127.0.1.2:2380,m3=http://127.0.1.3:2380",
		"--cert-file=" + h.path("server.crt"), "--key-file=" + h.path("server.key"),
		"--trusted-ca-file=" + h.path("ca.crt"), "--client-cert-auth=true",
	}
	manifest := "kind: Pod\nspec:\n  containers:\n  - name: etcd\n    command:\n    - etcd\n    - " + strings.Join(flags, "\n    - ")
	must(h.t, os.WriteFile(h.path(name+".yaml"), []byte(manifest), 0o600))
	h.spawn(name, "etcd", flags...)
	shim := h.spawn(name+"-shim", "shim", "serve", "--etcd-config", h.path(name+".yaml"), "--drop-late-writes=false")
	eventually(h.t, setupTimeout, name+"'s shim listens", func() bool { return strings.Contains(shim.Output(), "listening") })
}

// startShippedGateway runs the command of etcd-gateway.yaml, on addresses that the test can reach.
func (h kubeadmHost) startShippedGateway() {
	manifest, err := os.ReadFile("../../servershim/deploy/etcd-gateway.yaml")
	must(h.t, err)
	args := []string{"gateway"}
	for _, flag := range regexp.MustCompile(`(?m)^ +- (--\S+)`).FindAllStringSubmatch(string(manifest), -1) {
		args = append(args, strings.ReplaceAll(flag[1], "/etc/kubernetes/pki/etcd", h.dir))
	}
	h.spawn("gateway", "shim", append(args, "--listen-addr", h.address(cluster.GatewayPort), "--metrics-listen", h.address(gatewayMetricsPort))...)
}

// gatewayHealth returns the gateway's page /health, or "" while there is none.
func (h kubeadmHost) gatewayHealth() string {
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + h.address(gatewayMetricsPort) + "/health")
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	page, _ := io.ReadAll(resp.Body)
	return string(page)
}

func TestShimConfigDrainMovesTheGatewayOffLoopback(t *testing.T) {
	t.Parallel()
	h := kubeadmHost{t: t, network: hostsNetwork(t), dir: t.TempDir()}
	certs := h.issueCertificates()
	h.startMember(1, "https://127.0.0.1:2379")
	h.startMember(2)
	h.startMember(3)
	h.startShippedGateway()
	eventually(t, setupTimeout, "the gateway has three healthy members", func() bool { return strings.Count(h.gatewayHealth(), " healthy") == 3 })

	tlsConfig, err := certs.Config()
	must(t, err)
	app := newOfficialClient(t, clientv3.Config{Endpoints: []string{"https://" + h.address(cluster.GatewayPort)}, TLS: tlsConfig})
	ctx := harnessContext(t, 2*setupTimeout)
	list, err := app.MemberList(ctx)
	must(t, err)
	names := make(map[uint64]string)
	for _, m := range list.Members {
		names[m.ID] = m.Name
	}
	readsAtM1 := func() (count int) {
		for range 60 {
			resp, err := app.Get(ctx, "key")
			must(t, err)
			if names[resp.Header.MemberId] == "m1" {
				count++
			}
		}
		return count
	}

	drain := h.spawn("drain", "shim", "drain", "m1", "--endpoints=https://127.0.1.1:2379", "--cacert", certs.CA, "--cert", certs.Cert, "--key", certs.Key)
	eventually(t, setupTimeout, "the drain time is over", func() bool { return strings.Contains(drain.Output(), "m1 is draining") })
	if page := h.gatewayHealth(); !regexp.MustCompile(`127\.0\.0\.1:2379 .*drain`).MatchString(page) {
		t.Errorf("the gateway does not see the drain at 127.0.0.1:\n%s", page)
	}
	if count := readsAtM1(); count > 0 {
		t.Errorf("the drained member answered %d reads", count)
	}
	drain.Stop(10 * time.Second)
	eventually(t, shimTimeout, "the member is back", func() bool { return strings.Count(h.gatewayHealth(), " healthy") == 3 })
}
