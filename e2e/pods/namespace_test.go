//go:build acceptance && linux

package pods

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/client"
)

// namespace is the part of the cluster that belongs to one test.
type namespace struct {
	*node
	t    *testing.T
	name string
}

func newNamespace(t *testing.T, n *node, name string) *namespace {
	ns := &namespace{n, t, name}
	ns.kubectl("create", "namespace", name)
	t.Cleanup(func() {
		ns.keepLogs()
		if t.Failed() {
			t.Log(ns.kubectl("get", "pods", "--output=wide"))
			t.Log(ns.kubectl("events", "--types=Warning"))
		}
		ns.kubectl("delete", "namespace", name, "--wait=false")
	})
	return ns
}

func (ns *namespace) runWithInput(input string, command ...string) string {
	ns.t.Helper()
	out, err := ns.try(input, command...)
	must(ns.t, err)
	return out
}

func (ns *namespace) run(command ...string) string {
	ns.t.Helper()
	return ns.runWithInput("", command...)
}

func (ns *namespace) kubectl(args ...string) string {
	ns.t.Helper()
	return ns.run(append([]string{"kubectl", "--namespace", ns.name}, args...)...)
}

func (ns *namespace) apply(manifest string) {
	ns.t.Helper()
	ns.runWithInput(manifest, "kubectl", "--namespace", ns.name, "apply", "--filename=-")
}

// patch also fails for a warning, which is all that an unknown field causes.
func (ns *namespace) patch(object, patch string) {
	ns.t.Helper()
	ns.kubectl("patch", object, "--patch", patch, "--warnings-as-errors")
}

// awaitPage waits until a page contains the text.
func (ns *namespace) awaitPage(url, text string) {
	ns.t.Helper()
	await(ns.t, func() error {
		page, err := ns.try("", curl(url)...)
		if err == nil && !strings.Contains(page, text) {
			return fmt.Errorf("%s lacks %q:\n%s", url, text, page)
		}
		return err
	})
}

// runInPodNetwork runs one of the node's programs in the network namespace of the pod with this address.
func (ns *namespace) runInPodNetwork(podIP string, command ...string) {
	ns.t.Helper()
	for _, network := range strings.Fields(ns.run("ls", "/run/netns")) {
		enter := []string{"nsenter", "--net=/run/netns/" + network}
		// Another test's pod can be gone by now.
		if found, _ := ns.try("", append(enter, "ip", "address", "show", "to", podIP)...); found != "" {
			ns.run(append(enter, command...)...)
			return
		}
	}
	ns.t.Fatalf("no pod has the address %s", podIP)
}

// expectNoRestart requires that the kubelet has restarted no container of the pods that a label selector finds.
func (ns *namespace) expectNoRestart(selector string) {
	ns.t.Helper()
	counts := ns.kubectl("get", "pods", "--selector", selector, "--output=jsonpath={..restartCount}")
	if counts == "" || strings.Trim(counts, "0 ") != "" {
		ns.t.Errorf("the containers of %s have the restart counts %q, want zeros", selector, counts)
	}
}

// expectNoFailedProbe looks at the liveness probes, all of which are ours.
func (ns *namespace) expectNoFailedProbe() {
	ns.t.Helper()
	if events := ns.kubectl("events", "--types=Warning"); strings.Contains(events, "Liveness probe failed") {
		ns.t.Errorf("a probe has failed:\n%s", events)
	}
}

// keepLogs links the logs of the current containers into a directory of the namespace, because the kubelet deletes them
// with their pods. It returns all logs that were kept so far.
func (ns *namespace) keepLogs() []string {
	dir, prefix := ns.logPath("kept/"+ns.name), ns.logPath("pods/"+ns.name+"_")
	must(ns.t, os.MkdirAll(dir, 0o755))
	current, err := filepath.Glob(prefix + "*/*/*.log")
	must(ns.t, err)
	for _, log := range current {
		err := os.Link(log, filepath.Join(dir, strings.ReplaceAll(strings.TrimPrefix(log, prefix), "/", "_")))
		if !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
			must(ns.t, err)
		}
	}
	kept, err := filepath.Glob(dir + "/*")
	must(ns.t, err)
	return kept
}

// logged returns the lines of the kept logs that contain the text. Each begins with its pod and container.
func (ns *namespace) logged(text string) (lines []string) {
	for _, log := range ns.keepLogs() {
		for line := range strings.Lines(contentOf(ns.t, log)) {
			if strings.Contains(line, text) {
				lines = append(lines, filepath.Base(log)+": "+strings.TrimSpace(line))
			}
		}
	}
	return lines
}

// causeKey marks a warning in a log.
const causeKey = " cause="

// expectNoSetupWarning reads the logs of all clients, gateways and shims. The cause checks_fail reports an outage instead.
func (ns *namespace) expectNoSetupWarning(except ...client.Cause) {
	ns.t.Helper()
	for _, line := range ns.logged(causeKey) {
		isItsCause := func(cause client.Cause) bool { return strings.Contains(line, causeKey+string(cause)) }
		if !isItsCause(client.CauseChecksFail) && !slices.ContainsFunc(except, isItsCause) {
			ns.t.Errorf("a false warning from %s", line)
		}
	}
}
