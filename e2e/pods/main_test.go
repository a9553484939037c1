//go:build acceptance && linux

// Package pods is for contributors, and tests our manifests on a real Kubernetes node. Run it with ".ci/run pods",
// which builds the images.
//
// The node has namespaces and cgroups of its own, and no link to the machine's network (node_test.go, testdata/node).
// Each test has a Kubernetes namespace (namespace_test.go), with etcd as a StatefulSet (etcd_test.go) and the same
// application on the official client, on the library and behind the gateway (application_test.go).
//
// The node has containerd, kube-proxy and a CoreDNS that caches for 30 s. It changes no sysctl and no existing cgroup.
// The tests do not cover several nodes, node drains, rollouts that a readiness probe paces, the sidecars with TLS or
// passwords, the pods of the bitnami chart, pulling the image, NetworkPolicy enforcement or Grafana.
package pods

import (
	"context"
	"encoding/json"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	// setupTimeout bounds the steps that are not measured.
	setupTimeout = 5 * time.Minute
	// dnsCacheTime is that of testdata/node/coredns.yaml.
	dnsCacheTime = 30 * time.Second
)

// These are the files that we ship.
const (
	gatewaySidecarPatch = "../../servershim/deploy/gateway-sidecar.yaml"
	gatewayStaticPod    = "../../servershim/deploy/etcd-gateway.yaml"
	secondStaticPod     = "../../servershim/deploy/etcd-gateway-2.yaml"
	shimSidecarPatch    = "../../servershim/deploy/sidecar.yaml"
	shimDaemonSet       = "../../servershim/deploy/daemonset.yaml"
)

// interrupted turns a signal into a failure of the running tests, so that they still remove the node's cgroups and files.
var interrupted, _ = signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)

func TestPods(t *testing.T) {
	n := startNode(t)
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, 2) // The tests mostly wait, but two cores have no room for more.
	run := func(name string, test func(*namespace)) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) { test(newNamespace(t, n, name)) })
		})
	}
	run("memory-limit", testMemoryLimit)
	run("kubeadm", testKubeadmManifests)
	running.Wait() // Large reads take all the CPU time.
	run("rollouts", testRollouts)
	run("cold-start", testColdStart)
	run("rollouts-unpaced", testUnpacedRollouts)
	run("reused-address", testReusedAddress)
	run("outage", testStartWithoutQuorum)
	run("partition", testPartition)
	run("job", testJob)
}

// await ends the test with the latest error unless an attempt succeeds within setupTimeout.
func await(t *testing.T, attempt func() error) {
	t.Helper()
	deadline := time.Now().Add(setupTimeout)
	for err := attempt(); err != nil; err = attempt() {
		must(t, interrupted.Err())
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v", setupTimeout, err)
		}
		time.Sleep(2 * time.Second)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contentOf(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func parseJSON[T any](t *testing.T, text string) (parsed T) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &parsed))
	return parsed
}
