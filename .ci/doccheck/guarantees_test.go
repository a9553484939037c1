package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEachGuaranteeCitesAnExistingCheck(t *testing.T) {
	const rowOfLocks = "| Locks work | `TestLock` |\n"
	const otherChecks = "## Checks of other behaviour\n| Shims can fail | `shim-killed` |\n"
	for rows, want := range map[string]string{
		rowOfLocks + "| Reads work | `TestLock` and `leader-cut` |\n":        "[TestLock ./lock leader-cut shim-killed] <nil>",
		rowOfLocks + "| Reads work | `TestLock` |\n":                         `"Reads work" names no check of its row`,
		rowOfLocks + "| Reads work | the judge |\n":                          `no test or scenario for the guarantee "Reads work"`,
		rowOfLocks + "## Next\n| Reads work | `leader-cut` |\n":              `no test or scenario for the guarantee "Reads work"`,
		rowOfLocks + "| Reads work | `TestRead` |\n":                         "TestRead, which does not exist",
		rowOfLocks + "| Reads work | `leader-cut` |\n| All | `TestLock` |\n": `a row for "All"`,
	} {
		cited, err := citedChecks(fstest.MapFS{
			"docs/guarantees.md":  {Data: []byte("\n## Guarantees\n- **Locks work,** see `TestLock`.\n- **Reads work.**\n  See `leader-cut`.\n## Limits\n- **None.**\n")},
			"docs/dev/testing.md": {Data: []byte("\n## Checks of the guarantees\n| Guarantee | Held by |\n|---|---|\n" + rows + otherChecks)},
			"lock/lock_test.go":   {Data: []byte("package lock\n\nfunc TestLock(t *testing.T) {}\n")},
		})
		if got := fmt.Sprint(cited, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", rows, got, want)
		}
	}
}
