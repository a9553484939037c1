//go:build acceptance

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// quickExample is a line of --help, which TestExamples leaves to TestQuickScenarios.
const quickExample = "partition run quick --parallel 2 --report report"

func TestQuickScenarios(t *testing.T) {
	t.Chdir(t.TempDir())
	mustRun(t, quickExample)
	if _, err := os.Stat(filepath.Join("report", "junit.xml")); err != nil {
		t.Error(err)
	}
}

func mustRun(t *testing.T, line string) {
	args := strings.Fields(strings.ReplaceAll(line, "'", ""))
	var out, errs bytes.Buffer
	if status := run(t.Context(), args[1:], &out, &errs); status != 0 {
		t.Errorf("exit status %d: %s", status, &errs)
	}
	t.Logf("the output:\n%s", &out)
}

// The examples of --help work as written.
func TestExamples(t *testing.T) {
	t.Chdir(t.TempDir())
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// Somebody's own etcd.
	script := fmt.Sprintf("#!/bin/sh\nQUORUMWISE_ROLE=etcd exec %q \"$@\"\n", self)
	if err := os.WriteFile("etcd", []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, cmd := range command().Commands() {
		for example := range strings.Lines(cmd.Example) {
			if strings.TrimSpace(example) == quickExample {
				continue
			}
			t.Run(strings.TrimSpace(example), func(t *testing.T) {
				if strings.Contains(example, "--network hosts") {
					n, err := cluster.NewHosts()
					if err != nil {
						t.Skip(err)
					}
					n.Close()
				}
				mustRun(t, example)
			})
		}
	}
}

func TestProgramThatIsNotEtcdIsRefused(t *testing.T) {
	var out bytes.Buffer
	status := run(t.Context(), strings.Fields("run quick --etcd /bin/ls"), &out, &out)
	if want := "/bin/ls is no etcd server"; status != 2 || !strings.Contains(out.String(), want) {
		t.Errorf("exit status %d, says %q, want 2 and %q", status, &out, want)
	}
}
