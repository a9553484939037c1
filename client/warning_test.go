package client_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var causeDeclaration = regexp.MustCompile(`\bCause = "(\w+)"`)

// declaredCauses returns the sorted values of the Cause constants in the given files and directories.
func declaredCauses(t *testing.T, roots ...string) []string {
	t.Helper()
	var causes []string
	for _, root := range roots {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, match := range causeDeclaration.FindAllSubmatch(source, -1) {
				causes = append(causes, string(match[1]))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(causes)
	return slices.Compact(causes)
}

// The constants of package client spell their values out, so that the documentation shows what logs and metrics do.
func TestEachCauseThatAClientReportsHasAConstant(t *testing.T) {
	got, want := declaredCauses(t, "warning.go"), declaredCauses(t, "../picker", "../prober")
	if len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("warning.go has the causes %v, but the picker and the prober report %v", got, want)
	}
}
