//go:build acceptance && linux

package pods

import (
	"slices"
	"strings"
	"time"
)

// maxFailover has room for an election with a split vote, and is well below partitionTime.
const maxFailover = 5 * time.Second

// writeDeadline leaves the writer time to recover within maxFailover, because a write at the lost leader waits until its deadline.
const writeDeadline = 3 * time.Second

// testPartition cuts the leader off. Through a cluster IP, the official client uses that member only by chance, so the
// control is the one that lists every pod.
func testPartition(ns *namespace) {
	ns.startEtcd(ns.shimPatch())
	control := &application{entry: official, route: podNames}
	apps := append(applicationsOn(recommended), control)
	for _, a := range apps {
		a.flags = []string{"-deadline=" + writeDeadline.String()}
	}
	ns.start(apps)
	ns.awaitRollout()
	ns.partition(ns.leader())
	for a, outcome := range ns.outcomes("partition", apps) {
		// The write that is in flight at the leader is lost.
		if a.entry != official && (len(outcome.Failures) > 1 || outcome.LongestStall > maxFailover) {
			ns.t.Errorf("%v has %v: %q", a, outcome, outcome.Failures)
		}
		if a == control && outcome.LongestStall < maxFailover {
			ns.t.Errorf("the partition has not stalled %v", a)
		}
	}
	ns.awaitWorking(apps)
	ns.expectSteadyApplications()
	ns.expectNoSetupWarning()
}

// testReusedAddress gives the address of a restarted member to another cluster, and partitions a second member a minute later.
func testReusedAddress(ns *namespace) {
	const moved, partitioned, stranger member = "etcd-2", "etcd-0", "stranger"
	ns.startEtcd()
	ns.kubectl("run", string(stranger), "--image=tools", "--image-pull-policy=Never", `--overrides={"spec": {"enableServiceLinks": false}}`, "--command", "--",
		"etcd", "--unsafe-no-fsync", "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://stranger:2379")
	apps := ns.start(applicationsOn(podNames))
	// The cached name expires meanwhile. The clients ask for it when the member stops, and so cache its old address anew.
	time.Sleep(dnsCacheTime)

	// The node hands out addresses in turn, so the stranger gets the old one as a second address.
	reused, strangerAddress := ns.addressOf(moved), ns.addressOf(stranger)
	ns.kubectl("delete", "pod", string(moved))
	ns.runInPodNetwork(strangerAddress, "ip", "address", "add", reused, "dev", "eth0")
	ns.runInPodNetwork(strangerAddress, "busybox", "arping", "-U", "-c", "1", "-I", "eth0", reused)
	time.Sleep(time.Minute)
	ns.partition(partitioned)

	exclusions := ns.logged("another cluster")
	for a, outcome := range ns.outcomes("reused address", apps) {
		ns.t.Logf("the stranger has acknowledged %d writes of %v", outcome.StrayWrites, a)
		if a.entry == official {
			continue
		}
		if !slices.ContainsFunc(exclusions, func(line string) bool { return strings.HasPrefix(line, a.String()) }) {
			ns.t.Errorf("%v has not met the stranger", a)
		}
		if outcome.StrayWrites > 0 {
			ns.t.Errorf("%v has written to the stranger", a)
		}
		ns.awaitWorking([]*application{a})
		if a.entry == gateway {
			ns.awaitProtection(a)
		}
	}
	ns.expectSteadyApplications()
}
