//go:build acceptance && linux

package pods

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"
)

const statefulSet = "statefulset/etcd"

// member is the name of one of etcd's pods.
type member string

var members = []member{"etcd-0", "etcd-1", "etcd-2"}

// startEtcd starts three members with the patches, behind a headless Service and a Service with a cluster IP.
func (ns *namespace) startEtcd(patches ...string) {
	ns.apply(contentOf(ns.t, "testdata/etcd.yaml"))
	ns.kubectl("expose", "service/etcd", "--name=etcd-client", "--port=2379")
	for _, patch := range patches {
		ns.patch(statefulSet, patch)
	}
	ns.kubectl("scale", statefulSet, "--replicas=3")
	ns.kubectl("rollout", "status", statefulSet)
}

func (ns *namespace) shimPatch() string { return contentOf(ns.t, shimSidecarPatch) }

// awaitRollout returns when the last pod has been ready for minReadySeconds, for which kubectl rollout status does not wait.
//
// Left alone, the controller can pause for up to twice that time. Each annotation makes it look again, so that the tests
// get the shortest pause that a user can get.
func (ns *namespace) awaitRollout() {
	type object struct {
		Metadata struct{ Generation int }
		Status   struct{ ObservedGeneration, UpdatedReplicas, AvailableReplicas int }
	}
	await(ns.t, func() error {
		set := parseJSON[object](ns.t, ns.annotateStatefulSet())
		if set.Status.ObservedGeneration < set.Metadata.Generation || min(set.Status.UpdatedReplicas, set.Status.AvailableReplicas) < len(members) {
			return fmt.Errorf("the rollout has not ended: %+v", set.Status)
		}
		return nil
	})
}

// annotateStatefulSet changes an annotation, and returns the object. Polling with kubectl would take a tenth of a core.
func (ns *namespace) annotateStatefulSet() string {
	return ns.run(curl("--cacert", pki+"ca.crt", "--cert", pki+"apiserver-kubelet-client.crt", "--key", pki+"apiserver-kubelet-client.key",
		"--request", "PATCH", "--header", "Content-Type: application/merge-patch+json",
		"--data", fmt.Sprintf(`{"metadata": {"annotations": {"look": %q}}}`, rand.Text()),
		"https://node:6443/apis/apps/v1/namespaces/"+ns.name+"/statefulsets/etcd")...)
}

// rollOut restarts each member in turn.
func (ns *namespace) rollOut() {
	ns.keepLogs()
	ns.kubectl("rollout", "restart", statefulSet)
	ns.awaitRollout()
}

func (ns *namespace) addressOf(m member) string {
	return ns.kubectl("get", "pod", string(m), "--output=jsonpath={.status.podIP}")
}

func (ns *namespace) leader() member {
	for _, m := range members {
		if strings.Contains(ns.run(curl(ns.addressOf(m)+":2379/metrics")...), "\netcd_server_is_leader 1") {
			return m
		}
	}
	ns.t.Fatal("no member leads")
	return ""
}

// partitionTime is longer than the applications' deadlines and leases.
const partitionTime = 15 * time.Second

const dropPeerTraffic = `table inet partition {
	chain in { type filter hook input priority 0; tcp dport 2380 drop; tcp sport 2380 drop; }
	chain out { type filter hook output priority 0; tcp dport 2380 drop; tcp sport 2380 drop; }
}`

// partition cuts a member off from its peers for partitionTime. Clients can still reach it.
func (ns *namespace) partition(m member) {
	address := ns.addressOf(m)
	ns.runInPodNetwork(address, "nft", dropPeerTraffic)
	time.Sleep(partitionTime)
	ns.runInPodNetwork(address, "nft", "delete table inet partition")
}
