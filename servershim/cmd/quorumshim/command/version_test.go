package command

import (
	"strings"
	"testing"
)

func TestVersionShowsTheRelease(t *testing.T) {
	t.Cleanup(func() { release = "" })
	for linked, want := range map[string]string{"v1.2.3": "quorumshim version v1.2.3\n", "": "quorumshim version (devel)\n"} {
		release = linked
		for _, arg := range []string{"version", "--version"} {
			var out strings.Builder
			cmd := newCommand()
			cmd.SetOut(&out)
			if code := execute(t.Context(), cmd, []string{arg}); code != exitOK || out.String() != want {
				t.Errorf("quorumshim %s prints %q and exits with %d, want %q", arg, out.String(), code, want)
			}
		}
	}
}
