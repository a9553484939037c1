// Package manual is for tests that run what users copy, and gives them the commands and files that the manual shows. It
// expects the working directory of a test in a package directly under e2e.
package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// CodeBlock returns the code block of a page under docs that begins with the given lines.
func CodeBlock(t *testing.T, page, firstLines string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../docs", page))
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```\\w+\n(" + regexp.QuoteMeta(firstLines) + "\n.*?)```").FindSubmatch(text)
	if block == nil {
		t.Fatalf("%s has no code block that begins with %q", page, firstLines)
	}
	return string(block[1])
}
