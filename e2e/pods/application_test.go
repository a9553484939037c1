//go:build acceptance && linux

package pods

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/pods/internal/tally"
)

// entry is how an application reaches etcd.
type entry string

const (
	official entry = "official"
	library  entry = "library"
	gateway  entry = "gateway" // The official client behind our sidecar.
)

// sidecarURL is the endpoint that the manual gives to an application beside the gateway.
const sidecarURL = "http://127.0.0.1:23790"

// route is what a client or gateway is told about etcd.
type route struct {
	name      string
	endpoints string
	discovery bool // The gateway gets --cluster.
}

var (
	clusterIP      = route{name: "cluster-ip", endpoints: "http://etcd-client:2379"}
	advertisedURLs = route{name: "advertised", endpoints: clusterIP.endpoints, discovery: true}
	headless       = route{name: "headless", endpoints: "http://etcd:2379"}
	podNames       = route{name: "pod-names", endpoints: "http://etcd-0.etcd:2379,http://etcd-1.etcd:2379,http://etcd-2.etcd:2379"}

	// recommended is the route of the manual and the shipped patch.
	recommended = clusterIP
)

// application is a Deployment of one pod, which runs internal/app.
type application struct {
	entry   entry
	route   route
	flags   []string // Further flags of the program.
	patch   string   // An optional patch of the Deployment.
	address string   // The pod's IP address, once it runs.
}

func (a *application) String() string { return string(a.entry) + "-" + a.route.name }

// applicationsOn returns an application for each entry.
func applicationsOn(r route) []*application {
	return []*application{{entry: official, route: r}, {entry: library, route: r}, {entry: gateway, route: r}}
}

// manifest fills in a template of testdata. It adds no gateway.
func (a *application) manifest(t *testing.T, template string) string {
	args := []string{"-endpoints=" + a.route.endpoints}
	switch a.entry {
	case library:
		args = append(args, "-library")
	case gateway:
		args = []string{"-endpoints=" + sidecarURL}
	}
	list, err := json.Marshal(append(args, a.flags...))
	must(t, err)
	return strings.NewReplacer("$NAME", a.String(), "$ARGS", string(list)).Replace(contentOf(t, template))
}

// gatewayPatch returns the shipped patch, which it edits only for another route than the recommended one.
func (r route) gatewayPatch(t *testing.T) string {
	before, after, found := strings.Cut(contentOf(t, gatewaySidecarPatch), recommended.gatewayFlags())
	if !found {
		t.Fatalf("%s lacks %q", gatewaySidecarPatch, recommended.gatewayFlags())
	}
	return before + r.gatewayFlags() + after
}

func (r route) gatewayFlags() string {
	flags := "--endpoints=" + r.endpoints
	if r.discovery {
		flags += "\n        - --cluster"
	}
	return flags
}

// install returns when the applications run, which does not need etcd.
func (ns *namespace) install(apps []*application) {
	for _, a := range apps {
		deployment := "deployment/" + a.String()
		ns.apply(a.manifest(ns.t, "testdata/app.yaml"))
		if a.entry == gateway {
			ns.patch(deployment, a.route.gatewayPatch(ns.t))
		}
		if a.patch != "" {
			ns.patch(deployment, a.patch)
		}
		ns.kubectl("scale", deployment, "--replicas=1")
	}
	for _, a := range apps {
		ns.kubectl("rollout", "status", "deployment/"+a.String())
		a.address = ns.kubectl("get", "pods", "--selector=app="+a.String(), "--output=jsonpath={.items[0].status.podIP}")
		ns.awaitPage(a.address+":8080/tally", "")
	}
}

// start installs the applications, and begins their tallies when all of them work.
func (ns *namespace) start(apps []*application) []*application {
	ns.install(apps)
	ns.awaitWorking(apps)
	return apps
}

// awaitWorking returns after two seconds in which every application has made calls without a failure or a stall.
func (ns *namespace) awaitWorking(apps []*application) {
	ns.t.Helper()
	await(ns.t, func() (err error) {
		time.Sleep(2 * time.Second)
		for _, a := range apps {
			if taken := ns.takeTally(a); taken.FirstWrite.IsZero() || len(taken.Failures) > 0 || taken.LongestStall > time.Second {
				err = fmt.Errorf("%v does not work: %v %q", a, taken, taken.Failures)
			}
		}
		return err
	})
}

func (ns *namespace) takeTally(a *application) tally.Tally {
	return parseJSON[tally.Tally](ns.t, ns.run(curl(a.address+":8080/tally")...))
}

// outcomes takes and logs the tallies at the end of an action.
func (ns *namespace) outcomes(action string, apps []*application) map[*application]tally.Tally {
	ns.t.Helper()
	all := map[*application]tally.Tally{}
	for _, a := range apps {
		all[a] = ns.takeTally(a)
		ns.t.Logf("%s: %v has %v %q", action, a, all[a], all[a].Failures[:min(3, len(all[a].Failures))])
		if all[a].Calls == 0 {
			ns.t.Errorf("%v has made no call", a)
		}
	}
	return all
}

// expectSteadyApplications requires that no application or gateway has been restarted.
func (ns *namespace) expectSteadyApplications() { ns.expectNoRestart("app!=etcd") }
