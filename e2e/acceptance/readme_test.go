//go:build acceptance && unix

package acceptance

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// readmeBlock returns the README's code block that begins with the given line.
func readmeBlock(t *testing.T, firstLine string) string {
	t.Helper()
	readme, err := os.ReadFile("../../README.md")
	must(t, err)
	block := regexp.MustCompile("(?s)```\\w+\n(" + regexp.QuoteMeta(firstLine) + "\n.*?)```").FindSubmatch(readme)
	if block == nil {
		t.Fatalf("README.md has no code block that begins with %q", firstLine)
	}
	return string(block[1])
}

// The program and its commands are taken from the README, and run in a new module beside the clone.
func TestReadmeProgramReadsThroughAPartition(t *testing.T) {
	clone, err := filepath.Abs("../..")
	must(t, err)
	parent := t.TempDir()
	must(t, os.Symlink(clone, filepath.Join(parent, "quorumwise")))
	module := filepath.Join(parent, "hello")
	must(t, os.Mkdir(module, 0o755))
	must(t, os.WriteFile(filepath.Join(module, "main.go"), []byte(readmeBlock(t, "package main")), 0o644))

	shell := exec.CommandContext(t.Context(), "sh", "-e", "-c", readmeBlock(t, "go mod init hello"))
	shell.Dir = module
	out, err := shell.CombinedOutput()
	t.Logf("%s", out)
	must(t, err)

	_, sinceFault, _ := strings.Cut(string(out), "fault follower-cut-no-shims")
	duringFault, _, healed := strings.Cut(sinceFault, "healed")
	if !healed {
		t.Fatal("the output shows no fault that was injected and healed")
	}
	// The program reads once a second, and the partition lasts 10 s.
	if answers := strings.Count(duringFault, "answered by member"); answers < 7 {
		t.Errorf("%d reads were answered during the partition, want at least 7", answers)
	}
	if strings.Contains(string(out), "failed: ") {
		t.Error("a read has failed")
	}
}
