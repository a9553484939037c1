//go:build acceptance

package acceptance

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// manifestChecks has the checks of what we ship for Kubernetes, where package pods cannot run it as it is.
var manifestChecks = map[string]func(k kubeAPI, file string){
	"servershim/deploy/sidecar.yaml":        checkShimSidecarPatch,
	"servershim/deploy/bitnami-values.yaml": checkChartValues,
	"docs/kubernetes.md":                    checkKubeadmRecipe,
}

// These types have those fields of the Kubernetes API that the tests read.
type (
	podManifest struct{ Spec podSpec }
	podSpec     struct {
		Containers      []podContainer
		SecurityContext podSecurity
	}
	podContainer struct {
		Name            string
		SecurityContext podSecurity
		Lifecycle       struct {
			PreStop struct{ Sleep struct{ Seconds int } }
		}
	}
	podSecurity struct {
		RunAsUser    int
		RunAsNonRoot *bool
	}
)

func parseYAML[T any](t *testing.T, text string) (parsed T) {
	t.Helper()
	must(t, yaml.Unmarshal([]byte(text), &parsed))
	return parsed
}

func TestManifestsAllHaveACheck(t *testing.T) {
	forPrometheus := []string{"alerts.yaml", "prometheus.yaml"}
	runInPods := contentOf(t, "../pods/main_test.go")
	const dir = "servershim/deploy"
	entries, err := os.ReadDir(filepath.Join(repositoryRoot, dir))
	must(t, err)
	for _, entry := range entries {
		isManifest := filepath.Ext(entry.Name()) == ".yaml" && !slices.Contains(forPrometheus, entry.Name())
		if file := dir + "/" + entry.Name(); isManifest && manifestChecks[file] == nil && !strings.Contains(runInPods, file) {
			t.Errorf("add %s to package pods or to manifestChecks", file)
		}
	}
}

// These are the static pods for a control-plane host.
const (
	firstStaticPod  = "servershim/deploy/etcd-gateway.yaml"
	secondStaticPod = "servershim/deploy/etcd-gateway-2.yaml"
)

func TestManifestsOfBothGatewaysDifferOnlyInNameAndPorts(t *testing.T) {
	want := contentOf(t, filepath.Join(repositoryRoot, firstStaticPod))
	for first, second := range map[string]string{
		"name: etcd-gateway\n":             "name: etcd-gateway-2\n",
		"--listen-addr=127.0.0.1:23790":    "--listen-addr=127.0.0.1:23792",
		"--metrics-listen=127.0.0.1:23791": "--metrics-listen=127.0.0.1:23793",
		"port: 23791":                      "port: 23793",
	} {
		if !strings.Contains(want, first) {
			t.Errorf("%s lacks %q", firstStaticPod, first)
		}
		want = strings.ReplaceAll(want, first, second)
	}
	if contentOf(t, filepath.Join(repositoryRoot, secondStaticPod)) != want {
		t.Errorf("%s should be:\n%s", secondStaticPod, want)
	}
}

func TestManifestsPassTheAPIServer(t *testing.T) {
	k := startKubeAPI(t)
	for file, check := range manifestChecks {
		t.Run(filepath.Base(file), func(t *testing.T) { check(kubeAPI{t, k.programs, k.home}, filepath.Join(repositoryRoot, file)) })
	}
}

// kubeAPI runs the tools of Kubernetes against the test's API server. There is no kubelet, so no pod starts.
type kubeAPI struct {
	t        *testing.T
	programs string // It is the directory of the tools.
	home     string // It holds their configuration, so that they cannot find the user's cluster.
}

func startKubeAPI(t *testing.T) kubeAPI {
	k := kubeAPI{t, os.Getenv("QUORUMWISE_KUBERNETES"), t.TempDir()}
	if k.programs == "" {
		t.Skip("needs kube-apiserver, kubectl, kubeadm and helm: run .ci/run manifests")
	}
	c := start(t, cluster.Config{Members: 1})
	address, err := c.Network().Listen("kubernetes", 6443)
	must(t, err)
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	pair, err := testcert.Issue(testcert.Request{CommonName: "admin", Hosts: []string{host}})
	must(t, err)
	cert, key := filepath.Join(k.home, "cert.pem"), filepath.Join(k.home, "key.pem")
	must(t, pair.Write(cert, key))
	spawnUntilCleanup(t, exec.Command(filepath.Join(k.programs, "kube-apiserver"), "--etcd-servers", c.Endpoints()[0],
		"--bind-address", host, "--secure-port", port, "--advertise-address", host, "--endpoint-reconciler-type=none",
		"--tls-cert-file", cert, "--tls-private-key-file", key, "--client-ca-file", cert, "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer=https://kubernetes", "--service-account-key-file", cert, "--service-account-signing-key-file", key,
		"--disable-admission-plugins=ServiceAccount")) // No controller creates the default account.
	k.kubectl("", "config", "set-cluster", "test", "--server", "https://"+address, "--certificate-authority", cert)
	k.kubectl("", "config", "set-credentials", "admin", "--client-certificate", cert, "--client-key", key)
	k.kubectl("", "config", "set-context", "test", "--cluster=test", "--user=admin")
	k.kubectl("", "config", "use-context", "test")
	for _, path := range []string{"/readyz", "/api/v1/namespaces/default", "/api/v1/namespaces/kube-system"} {
		eventually(t, 2*setupTimeout, "the API server has "+path, func() bool {
			_, err := k.run("", "kubectl", "get", "--raw", path)
			return err == nil
		})
	}
	return k
}

func (k kubeAPI) run(input, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(harnessContext(k.t, setupTimeout), filepath.Join(k.programs, program), args...)
	cmd.Env, cmd.Stdin, cmd.Stderr = []string{"HOME=" + k.home}, strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %q: %w: %s", program, args, err, &stderr)
	}
	return string(out), nil
}

// kubectl also fails for a warning, which is all that an unknown field in a patch causes.
func (k kubeAPI) kubectl(input string, args ...string) string {
	k.t.Helper()
	out, err := k.run(input, "kubectl", append(args, "--warnings-as-errors")...)
	must(k.t, err)
	return out
}

func (k kubeAPI) namespace(name string) (flag string) {
	k.kubectl("", "create", "namespace", name)
	return "--namespace=" + name
}

// admitPod submits the pod that a controller would, and returns it as the API server would store it.
func (k kubeAPI) admitPod(namespace, controller string) podSpec {
	k.t.Helper()
	spec := k.kubectl("", "get", namespace, controller, "-o=jsonpath={.spec.template.spec}")
	manifest := `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}, "spec": ` + spec + `}`
	pod := parseYAML[podManifest](k.t, k.kubectl(manifest, "create", namespace, "-f=-", "--dry-run=server", "-o=json")).Spec
	for _, c := range pod.Containers {
		// The API server leaves this rule to the kubelet.
		forbidsRoot := *cmp.Or(c.SecurityContext.RunAsNonRoot, pod.SecurityContext.RunAsNonRoot, new(false))
		if c.Name == "quorumshim" && forbidsRoot && c.SecurityContext.RunAsUser == 0 {
			k.t.Errorf("%s runs as root under runAsNonRoot, so the kubelet would not start it", c.Name)
		}
	}
	return pod
}

func checkShimSidecarPatch(k kubeAPI, file string) {
	for name, lifecycle := range map[string]string{
		"exec-hook": "{preStop: {exec: {command: [stop]}}}",
		"http-hook": "{preStop: {httpGet: {port: 80}}}",
	} {
		namespace := k.namespace(name)
		k.kubectl(strings.ReplaceAll(contentOf(k.t, "testdata/kubernetes/etcd.yaml"), "LIFECYCLE", lifecycle), "apply", namespace, "-f=-")
		for range 2 { // An upgrade applies the patch again.
			k.kubectl("", "patch", namespace, "statefulset/etcd", "--patch-file", file)
		}
		k.expectShimBesideEtcd(namespace)
	}
}

func (k kubeAPI) expectShimBesideEtcd(namespace string) {
	k.t.Helper()
	containers := k.admitPod(namespace, "statefulset/etcd").Containers
	if len(containers) != 2 || containers[0].Lifecycle.PreStop.Sleep.Seconds == 0 {
		k.t.Errorf("%s: want etcd with a preStop sleep, and the shim, got %+v", namespace, containers)
	}
}

func checkChartValues(k kubeAPI, file string) {
	k.kubectl("", "apply", "-f=testdata/kubernetes/podmonitors.yaml")
	k.kubectl("", "wait", "-f=testdata/kubernetes/podmonitors.yaml", "--for=jsonpath={.status.conditions[?(@.type==\"Established\")].status}=True")
	for name, settings := range map[string]string{
		"plain":     "",
		"secure":    "auth.rbac.create=true,auth.client.secureTransport=true,auth.client.enableAuthentication=true",
		"isolated":  "networkPolicy.allowExternal=false,networkPolicy.ingressNSMatchLabels.team=a",
		"monitored": "metrics.enabled=true,metrics.podMonitor.enabled=true",
	} {
		namespace := k.namespace(name)
		rendered, err := k.run("", "helm", "template", namespace, "testdata/kubernetes/chart", "-f", file, "--set", settings)
		must(k.t, err)
		k.kubectl(rendered, "apply", namespace, "-f=-")
		k.expectShimBesideEtcd(namespace)
	}
}

func checkKubeadmRecipe(k kubeAPI, page string) {
	checkKubeadmSnippets(k, page)
	checkListingOfMembers(k, page)
}

// checkListingOfMembers runs the page's command on copies of the static pods, in a cluster whose etcd pods are labelled
// and annotated as by kubeadm.
func checkListingOfMembers(k kubeAPI, page string) {
	localNode, err := os.Hostname()
	must(k.t, err)
	for i, node := range []string{"other-1", strings.ToLower(localNode), "other-3"} {
		k.kubectl("", "run", fmt.Sprint("etcd-", i+1), "--namespace=kube-system", "--image=etcd", "--labels=component=etcd",
			fmt.Sprintf("--annotations=kubeadm.kubernetes.io/etcd.advertise-client-urls=https://192.0.2.%d:2379", i+1),
			fmt.Sprintf(`--overrides={"spec": {"nodeName": %q}}`, node))
	}
	dir := k.t.TempDir()
	shipped := make(map[string]string)
	for _, file := range []string{firstStaticPod, secondStaticPod} {
		path := filepath.Join(dir, filepath.Base(file))
		shipped[path] = contentOf(k.t, filepath.Join(repositoryRoot, file))
		must(k.t, os.WriteFile(path, []byte(shipped[path]), 0o600))
	}
	command := regexp.MustCompile("others=[^`]+").FindString(contentOf(k.t, page))
	// A user repeats the command when the members have changed.
	cmd := exec.CommandContext(harnessContext(k.t, setupTimeout), "sh", "-ec", command+command)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + k.home, "PATH=" + k.programs + ":/usr/bin:/bin"}
	output, err := cmd.CombinedOutput()
	if err != nil {
		k.t.Fatalf("%s: %v: %s", command, err, output)
	}
	const local = "--endpoints=https://127.0.0.1:2379"
	for path, before := range shipped {
		got := contentOf(k.t, path)
		if got == before || got != strings.Replace(before, local, local+",https://192.0.2.1:2379,https://192.0.2.3:2379", 1) {
			k.t.Errorf("want the local member and then the two others in %s, and no other change:\n%s", filepath.Base(path), got)
		}
	}
}

// checkKubeadmSnippets asks kubeadm, because the page's YAML is its configuration and no object of the API.
func checkKubeadmSnippets(k kubeAPI, page string) {
	// Without a version, kubeadm would look up the latest.
	version, err := k.run("", "kubeadm", "version", "-o=short")
	must(k.t, err)
	config := "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: " + version
	for _, block := range regexp.MustCompile("(?s)( *)```yaml(.*?)```").FindAllStringSubmatch(contentOf(k.t, page), -1) {
		config += strings.ReplaceAll(block[2], "\n"+block[1], "\n")
	}
	if !strings.Contains(config, "etcd-servers") || !strings.Contains(config, "https://127.0.0.1:23790,https://127.0.0.1:23792") {
		k.t.Fatalf("%s no longer sets etcd-servers to both gateways", page)
	}
	_, err = k.run(config, "kubeadm", "config", "validate", "--config=/dev/stdin")
	must(k.t, err)
}
