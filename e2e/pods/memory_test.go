//go:build acceptance && linux

package pods

import (
	"fmt"
	"path"
	"strconv"
	"time"
)

// largeReaders is how many responses of 32 MiB are in flight at once. The manual's formula gives them 704 MiB.
const largeReaders = 16

// testMemoryLimit applies both patches under a quota, and makes large reads that have to fit the sidecar's memory limit.
func testMemoryLimit(ns *namespace) {
	ns.kubectl("create", "quota", "memory", "--hard=limits.memory=64Gi")
	ns.startEtcd(ns.shimPatch())
	for _, a := range ns.start(applicationsOn(recommended)) {
		if a.entry == gateway {
			ns.t.Logf("with small calls, the sidecar's memory has peaked at %s", ns.gatewayPeakMemory())
		}
		for _, readers := range []int{2, largeReaders} {
			began := time.Now()
			for range 5 {
				ns.run(curl(fmt.Sprint(a.address, ":8080/read?readers=", readers))...)
			}
			ns.t.Logf("%v has made %d reads of 32 MiB at once, five times, in %v", a, readers, time.Since(began).Round(100*time.Millisecond))
			if a.entry == gateway {
				ns.t.Logf("the sidecar's memory has peaked at %s", ns.gatewayPeakMemory())
			}
		}
	}
	ns.expectSteadyApplications()
}

// gatewayPeakMemory returns the most that the cgroup of the namespace's only gateway has used.
func (ns *namespace) gatewayPeakMemory() string {
	id := path.Base(ns.kubectl("get", "pods", "--output=jsonpath={..initContainerStatuses[0].containerID}"))
	bytes, err := strconv.Atoi(ns.run("sh", "-c", "cat /sys/fs/cgroup/memory/kubepods/burstable/*/"+id+"/memory.max_usage_in_bytes"))
	must(ns.t, err)
	return fmt.Sprint(bytes>>20, " MiB")
}
