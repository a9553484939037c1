package command

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// foreignText has a colour, a line break, a tab, DEL, the one-character CSI, a change of direction and an invisible tag.
const foreignText = "zürich\x1b[31m\r\nforged\t\x7f\u009b\u202e\U000e0041"

func expectPlainLines(t *testing.T, what, output string) {
	t.Helper()
	hasControl := strings.ContainsFunc(output, func(r rune) bool { return r != '\n' && !unicode.IsGraphic(r) })
	if hasControl || strings.Contains(output, "\nforged") || !strings.Contains(output, "zürich") {
		t.Errorf("%s prints %q, want the text with its control characters escaped", what, output)
	}
}

func TestNameOfAMemberCannotControlTheTerminal(t *testing.T) {
	odd := &pb.Member{ID: 1, Name: foreignText, ClientURLs: []string{"http://127.0.0.1:" + testport.Free(t)}}
	connection := []string{"--endpoints", startLoginMember(t, 1, odd).address, "--shim-port", testport.Free(t)}
	for _, line := range []string{"status --cluster", "status --cluster -w json", "status --without last", "status --without nobody", "drain last"} {
		out, cmd := new(output), newCommandWithLongTimeouts(t)
		cmd.SetOut(out)
		cmd.SetErr(out)
		execute(t.Context(), cmd, append(strings.Fields(line), connection...))
		expectPlainLines(t, line, out.String())
	}
}

func TestOtherForeignTextCannotControlTheTerminal(t *testing.T) {
	warning := healthsvc.Warning{Detail: foreignText, Remedy: foreignText}
	members := []admin.Member{{Name: foreignText, Version: foreignText, Reason: foreignText, Warnings: []healthsvc.Warning{warning}}}
	var table, warnings, encoded strings.Builder
	if err := writeTable(&table, members); err != nil {
		t.Fatal(err)
	}
	expectPlainLines(t, "the table", table.String())
	writeWarnings(&warnings, members)
	expectPlainLines(t, "a warning", warnings.String())

	if err := writeJSON(&encoded, members); err != nil {
		t.Fatal(err)
	}
	expectPlainLines(t, "JSON", encoded.String())
	var rows []row
	if err := json.Unmarshal([]byte(encoded.String()), &rows); err != nil || rows[0].Name != foreignText {
		t.Errorf("a program reads %+v, %v; want the name unchanged", rows, err)
	}
}
