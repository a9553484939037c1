//go:build acceptance

package acceptance

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/simulation"
)

var useRealProcesses = flag.Bool("real", false, "run the simulated tests on real processes and in real time")

// simulatedTestVariable names the test that a child process has to simulate.
const simulatedTestVariable = "QUORUMWISE_SIMULATED_TEST"

// bubble is the simulation that this process runs, or nil.
var bubble *simulatedSites

// simulate runs a test in virtual time and in parallel with others. Inside it, [start] starts simulated clusters, and
// t.Run and t.Parallel must not be called. A program that has run a simulation has no real sockets, so each one gets
// a child process.
//
// With -real, or with another etcd program, the test runs on real processes.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Parallel()
	switch {
	case *useRealProcesses || *watchEtcd != "" || *discoveryEtcd != "":
		test(t)
	case os.Getenv(simulatedTestVariable) == t.Name():
		simulation.Run(t, func(t *testing.T, n *simulation.Network) {
			bubble = &simulatedSites{network: n, clientDialer: n.Dialer(cluster.ClientHost)}
			test(t)
		})
	default:
		simulateInChild(t)
	}
}

func simulateInChild(t *testing.T) {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	onlyThisTest := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), self, "-test.v", "-test.run", onlyThisTest,
		fmt.Sprint("-test.short=", testing.Short()), fmt.Sprint("-official=", *useOfficial))
	// A simulation keeps its cores busy, and a test in real time may be running beside it.
	cmd.Env = append(os.Environ(), simulatedTestVariable+"="+t.Name(), "GOMAXPROCS=1")
	output, err := cmd.CombinedOutput()
	t.Logf("the simulation says:\n%s", output)
	if err != nil {
		t.Errorf("the simulation has failed: %v", err)
	} else if !strings.Contains(string(output), "--- PASS: "+t.Name()+" ") {
		t.Error("the simulation has not run this test")
	}
}
