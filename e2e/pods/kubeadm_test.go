//go:build acceptance && linux

package pods

import (
	"strings"
	"time"
)

// testKubeadmManifests runs the static pod and the DaemonSet beside the node's own etcd, which has kubeadm's certificates.
// As on a hardened host, its keys belong to another user than root.
func testKubeadmManifests(ns *namespace) {
	system := &namespace{ns.node, ns.t, "kube-system"}
	system.run("chown", "--recursive", "2379:2379", pki+"etcd")
	system.kubectl("label", "node", "node", "node-role.kubernetes.io/control-plane=")
	// Both start while etcd seems to be down. The API server keeps the connections that it has.
	system.run("nft", "table ip down { chain in { type filter hook input priority 0; tcp dport 2379 tcp flags == syn reject; }; }")
	system.run("cp", gatewayStaticPod, "/etc/kubernetes/manifests")
	system.kubectl("apply", "-f", shimDaemonSet)
	system.awaitPage("127.0.0.1:9378/metrics", "\nquorumshim_quorum 0")
	system.awaitPage("127.0.0.1:23791/metrics", "quorumwise_gateway_build_info")
	time.Sleep(15 * time.Second) // The kubelet probes every 10 s.
	system.run("nft", "delete table ip down")
	system.awaitPage("127.0.0.1:9378/metrics", "\nquorumshim_quorum 1")
	system.awaitPage("127.0.0.1:23791/health", " healthy")

	read := curl("--cacert", pki+"etcd/ca.crt", "--data", `{"key": "AA=="}`, "https://127.0.0.1:23790/v3/kv/range")
	if page, err := system.try("", read...); err == nil {
		ns.t.Errorf("the gateway admits a client without a certificate: %s", page)
	}
	system.run(append(read, "--cert", pki+"apiserver-etcd-client.crt", "--key", pki+"apiserver-etcd-client.key")...)

	system.expectNoFailedProbe()
	system.expectNoRestart("app!=coredns")
	if log := system.kubectl("logs", "daemonset/quorumshim"); strings.Contains(log, causeKey) {
		ns.t.Errorf("the shim warns:\n%s", log)
	}
}
