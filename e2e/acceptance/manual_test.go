//go:build acceptance && unix

package acceptance

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/manual"
)

// codeBlock returns the code block of a page under docs that begins with the given line.
func codeBlock(t *testing.T, page, firstLine string) string {
	t.Helper()
	return manual.CodeBlock(t, page, firstLine)
}

// outputDuringFault returns what partition exec has printed between the fault and its repair.
func outputDuringFault(t *testing.T, output []byte) string {
	t.Helper()
	_, sinceFault, _ := strings.Cut(string(output), "fault follower-cut-no-shims")
	duringFault, _, healed := strings.Cut(sinceFault, "healed")
	if !healed {
		t.Fatal("the output shows no fault that was injected and healed")
	}
	return duringFault
}

// The program and its commands are taken from the manual, and run in a new module beside the clone.
func TestFirstProgramOfTheManualReadsThroughAPartition(t *testing.T) {
	clone, err := filepath.Abs("../..")
	must(t, err)
	parent := t.TempDir()
	must(t, os.Symlink(clone, filepath.Join(parent, "quorumwise")))
	module := filepath.Join(parent, "hello")
	must(t, os.Mkdir(module, 0o755))
	must(t, os.WriteFile(filepath.Join(module, "main.go"), []byte(codeBlock(t, "client.md", "package main")), 0o644))

	shell := exec.CommandContext(t.Context(), "sh", "-e", "-c", codeBlock(t, "client.md", "go mod init hello"))
	shell.Dir = module
	out, err := shell.CombinedOutput()
	t.Logf("%s", out)
	must(t, err)

	// The program reads once a second, and the partition lasts 10 s.
	if answers := strings.Count(outputDuringFault(t, out), "answered by member"); answers < 7 {
		t.Errorf("%d reads were answered during the partition, want at least 7", answers)
	}
	if strings.Contains(string(out), "failed: ") {
		t.Error("a read has failed")
	}
}

// The script and the two commands are those of the section "See a failover".
func TestGatewayGuideShowsAFailover(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds two programs and partitions two clusters")
	}
	dir := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-o", dir, "../partition", "../../servershim/cmd/quorumshim")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	script := codeBlock(t, "gateway.md", `quorumshim gateway --endpoints "$ETCDCTL_ENDPOINTS" &`)
	must(t, os.WriteFile(filepath.Join(dir, "watch.sh"), []byte(script), 0o644))

	const scenario = "exec follower-cut-no-shims --warm-up 2s --for 4s -- sh watch.sh "
	commands := codeBlock(t, "gateway.md", "go run ./e2e/partition "+scenario+"direct")
	eventsDuringFault := func(path string) int {
		arguments := scenario + path
		if !strings.Contains(commands, arguments+"\n") {
			t.Fatalf("docs/gateway.md does not run partition %s", arguments)
		}
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "partition"), strings.Fields(arguments)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		t.Logf("%s", out)
		must(t, err)
		return strings.Count(outputDuringFault(t, out), `"version"`)
	}
	// The script writes once a second. One event can be on its way when the fault begins, and one when it ends.
	if events := eventsDuringFault("direct"); events > 1 {
		t.Errorf("the direct watch had %d events during the partition, want it to be silent", events)
	}
	if events := eventsDuringFault("gateway"); events < 2 {
		t.Errorf("the watch through the gateway had %d events during the partition, want it to continue", events)
	}
}
