//go:build acceptance && linux

package programs

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// firstCommand returns the first command with which a page starts a gateway.
func firstCommand(t *testing.T, page string) string {
	text, err := os.ReadFile("../../" + page)
	must(t, err)
	command := regexp.MustCompile(`(?m)^quorumshim gateway .*`).Find(text)
	if command == nil {
		t.Fatalf("%s starts no gateway", page)
	}
	return string(command)
}

func TestEtcdctlSeesADeadMemberThroughTheFirstGatewayOfTheManual(t *testing.T) {
	etcdctl := setting(t, "QUORUMWISE_ETCDCTL")
	t.Parallel()
	for _, page := range []string{"README.md", "docs/gateway.md"} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			s := newStage(t, cluster.Config{})
			s.gateway.command = firstCommand(t, page) + " --metrics-listen " + pageMetrics
			s.gateway.start()
			expectHealthy := func(members, exitCode int) {
				t.Helper()
				cmd := exec.CommandContext(s.setupContext(), etcdctl, "--endpoints", s.gateway.address, "endpoint", "health", "--cluster")
				output, err := cmd.CombinedOutput()
				if cmd.ProcessState.ExitCode() != exitCode || strings.Count(string(output), " is healthy") != members {
					t.Errorf("want %d healthy members and the exit code %d, got %v:\n%s", members, exitCode, err, output)
				}
			}
			expectHealthy(3, 0)
			s.others(s.leader())[0].Etcd().Kill()
			expectHealthy(2, 1)
		})
	}
}

func TestEtcdctlDefragmentsEachMemberOrNone(t *testing.T) {
	etcdctl := setting(t, "QUORUMWISE_ETCDCTL")
	t.Parallel()
	s := newStage(t, cluster.Config{})
	s.gateway.start()
	expectDefragmented := func(times float64, exitCode int, flags ...string) {
		t.Helper()
		cmd := exec.CommandContext(s.setupContext(), etcdctl, append([]string{"--endpoints", s.gateway.address, "defrag"}, flags...)...)
		if output, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != exitCode {
			t.Errorf("defrag %s: want the exit code %d, got %v:\n%s", flags, exitCode, err, output)
		}
		for _, m := range s.cluster.Members() {
			if got, err := m.Metric(s.setupContext(), "etcd_disk_backend_defrag_duration_seconds_count"); got != times {
				t.Errorf("defrag %s: %s has been defragmented %v times (%v), want %v", flags, m.Name, got, err, times)
			}
		}
	}
	for range 3 {
		expectDefragmented(0, 1)
	}
	expectDefragmented(1, 0, "--cluster")
}
