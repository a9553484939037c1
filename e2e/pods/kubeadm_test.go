//go:build acceptance && linux

package pods

import (
	"strings"
	"time"
)

// testKubeadmManifests runs the static pods and the DaemonSet beside the node's own etcd, which has kubeadm's certificates.
// As on a hardened host, its keys belong to another user than root.
func testKubeadmManifests(ns *namespace) {
	system := &namespace{ns.node, ns.t, "kube-system"}
	system.run("chown", "--recursive", "2379:2379", pki+"etcd")
	system.kubectl("label", "node", "node", "node-role.kubernetes.io/control-plane=")
	// All start while etcd seems to be down. The API server keeps the connections that it has.
	system.run("nft", "table ip down { chain in { type filter hook input priority 0; tcp dport 2379 tcp flags == syn reject; }; }")
	system.run("cp", gatewayStaticPod, secondStaticPod, "/etc/kubernetes/manifests")
	system.kubectl("apply", "-f", shimDaemonSet)
	system.awaitPage("127.0.0.1:9378/metrics", "\nquorumshim_quorum 0")
	system.awaitPage("127.0.0.1:23791/metrics", "quorumwise_gateway_build_info")
	system.awaitPage("127.0.0.1:23793/metrics", "quorumwise_gateway_build_info")
	time.Sleep(15 * time.Second) // The kubelet probes every 10 s.
	system.run("nft", "delete table ip down")
	system.awaitPage("127.0.0.1:9378/metrics", "\nquorumshim_quorum 1")
	system.awaitPage("127.0.0.1:23791/health", " healthy")
	system.awaitPage("127.0.0.1:23793/health", " healthy")

	for _, gateway := range []string{"https://127.0.0.1:23790", "https://127.0.0.1:23792"} {
		read := curl("--cacert", pki+"etcd/ca.crt", "--data", `{"key": "AA=="}`, gateway+"/v3/kv/range")
		page, err := system.try("", read...)
		if err == nil {
			ns.t.Errorf("%s admits a client without a certificate: %s", gateway, page)
		}
		system.run(append(read, "--cert", pki+"apiserver-etcd-client.crt", "--key", pki+"apiserver-etcd-client.key")...)
	}

	system.expectNoFailedProbe()
	system.expectNoRestart("app!=coredns")
	if log := system.kubectl("logs", "daemonset/quorumshim"); strings.Contains(log, causeKey) {
		ns.t.Errorf("the shim warns:\n%s", log)
	}
}
