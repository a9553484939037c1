//go:build acceptance && linux

package pods

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/client"
)

const (
	// nameDelay is long enough for the kubelet's and gRPC's backoffs to grow far beyond maxStartDelay.
	nameDelay = 100 * time.Second
	// maxStartDelay is how soon after its name resolves a gateway has to work.
	maxStartDelay = 5 * time.Second
	// lateDNS is a cluster IP that drops every query until the test creates its Service. Other tests keep their DNS meanwhile.
	lateDNS = "10.235.0.11"
)

// testColdStart installs applications before etcd's Service exists, and others while their DNS server is down.
func testColdStart(ns *namespace) {
	withoutService := applicationsOn(route{name: "no-service", endpoints: "http://late:2379"})
	for _, a := range withoutService {
		a.flags = []string{"-resolve=late"}
	}
	withoutDNS := applicationsOn(recommended)
	for _, a := range withoutDNS {
		a.flags = []string{"-resolve=etcd-client"}
		a.patch = fmt.Sprintf(`spec: {template: {spec: {dnsPolicy: None, dnsConfig: {nameservers: [%s],
			searches: [%s.svc.cluster.local, svc.cluster.local, cluster.local], options: [{name: ndots, value: "5"}]}}}}`, lateDNS, ns.name)
	}
	apps := slices.Concat(withoutService, withoutDNS)
	ns.install(apps)
	delay := time.After(nameDelay)
	ns.startEtcd()
	<-delay
	released := time.Now()
	ns.kubectl("expose", "service/etcd", "--name=late", "--port=2379")
	ns.run("kubectl", "--namespace=kube-system", "expose", "service/kube-dns", "--name=late", "--cluster-ip="+lateDNS)

	ns.awaitWorking(apps)
	for _, a := range apps {
		outcome := ns.takeTally(a)
		took := outcome.FirstWrite.Sub(outcome.Resolved).Round(10 * time.Millisecond)
		ns.t.Logf("%v works %v after its name resolves", a, took)
		if outcome.Resolved.Before(released) {
			ns.t.Errorf("%v has resolved its name too early", a)
		}
		if a.entry != gateway {
			continue
		}
		if took > maxStartDelay {
			ns.t.Errorf("%v has taken %v, want at most %v", a, took, maxStartDelay)
		}
		if log := ns.kubectl("logs", "deployment/"+a.String(), "--container=etcd-gateway"); !strings.Contains(log, "waiting for") {
			ns.t.Errorf("%v does not say what it waits for:\n%s", a, log)
		}
		ns.awaitProtection(a)
		if page, err := ns.try("", curl(a.address+":23790/version")...); err == nil {
			ns.t.Errorf("other pods can use the gateway: %s", page)
		}
	}
	ns.expectSteadyApplications()
	// To the library, a name that is missing for so long is a mistake. That also shows that the tests can see a warning.
	ns.expectNoSetupWarning(client.CauseDiscoveryFailed)
	if len(ns.logged(causeKey+string(client.CauseDiscoveryFailed))) == 0 {
		ns.t.Error("no client has warned of the missing name")
	}
}

// testStartWithoutQuorum starts the applications while only one member runs, and requires that no probe restarts a container.
func testStartWithoutQuorum(ns *namespace) {
	ns.startEtcd(ns.shimPatch())
	ns.kubectl("scale", statefulSet, "--replicas=1")
	ns.kubectl("wait", statefulSet, "--for=jsonpath={.status.replicas}=1")
	apps := applicationsOn(recommended)
	ns.install(apps)
	time.Sleep(40 * time.Second) // The kubelet gives up after three probes, 10 s apart.
	ns.kubectl("scale", statefulSet, "--replicas=3")
	ns.awaitWorking(apps)
	for _, a := range apps {
		if a.entry == gateway {
			ns.awaitProtection(a)
		}
	}
	ns.expectSteadyApplications()
	ns.expectNoFailedProbe()
}

// awaitProtection waits until a gateway has found every member, and has no warning left.
func (ns *namespace) awaitProtection(a *application) {
	warning := regexp.MustCompile(`quorumwise_gateway_unprotected\{.*\} [^0]`)
	await(ns.t, func() error {
		health, err := ns.try("", curl(a.address+":23791/health")...)
		if strings.Count(health, " healthy") != len(members) {
			return errors.Join(err, fmt.Errorf("%v lacks a member:\n%s", a, health))
		}
		if found := warning.FindString(ns.run(curl(a.address + ":23791/metrics")...)); found != "" {
			return fmt.Errorf("%v still has %s", a, found)
		}
		return nil
	})
}

// advertisingPatch returns the shipped patch as the manual edits it for an application that follows the member list.
func advertisingPatch(t *testing.T) string {
	const argument = "- --advertise-client-url=" + sidecarURL
	before, after, found := strings.Cut(contentOf(t, gatewaySidecarPatch), "# "+argument)
	if !found {
		t.Fatalf("%s lacks the comment %q", gatewaySidecarPatch, argument)
	}
	return before + argument + after
}

// testJob requires that the sidecar serves an init container, lets its Job end, and meets the Pod Security level restricted.
func testJob(ns *namespace) {
	ns.startEtcd()
	ns.kubectl("label", "namespace", ns.name, "pod-security.kubernetes.io/enforce=restricted")
	if _, err := ns.try("", "kubectl", "--namespace", ns.name, "run", "control", "--image=tools"); !strings.Contains(fmt.Sprint(err), "violates PodSecurity") {
		ns.t.Fatalf("the API server does not enforce the level restricted: %v", err)
	}
	for _, a := range applicationsOn(recommended) {
		job, manifest := "job/"+a.String(), a.manifest(ns.t, "testdata/job.yaml")
		if a.entry == gateway { // The pod of an existing Job cannot be changed.
			manifest = ns.runWithInput(manifest, "kubectl", "patch", "--local", "-f", "-", "--patch", advertisingPatch(ns.t), "-o", "yaml")
		}
		began := time.Now()
		ns.apply(manifest)
		// The timeout is below the 30 s after which the kubelet would kill a sidecar that does not stop.
		ns.kubectl("wait", job, "--for=condition=Complete", "--timeout=25s")
		ns.t.Logf("%s has ended after %v", job, time.Since(began).Round(100*time.Millisecond))
		listed := slices.Compact(strings.Fields(ns.kubectl("logs", job, "--container=app")))
		if a.entry == gateway && !slices.Equal(listed, []string{sidecarURL}) {
			ns.t.Errorf("the member list leads away from the gateway, to %q", listed)
		}
	}
	ns.expectSteadyApplications()
}
