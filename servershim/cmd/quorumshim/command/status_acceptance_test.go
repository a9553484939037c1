//go:build acceptance

package command

import (
	"bytes"
	"encoding/json"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// These tests need a quorum check of status or drain to pass within its timeout of one second, which no flag extends.

func TestTokenIsNotSentToTheShim(t *testing.T) {
	m := startLoginMember(t, 0xc1, startStubMembers(t, 2)[0].roster...)
	_, ownPort, _ := net.SplitHostPort(m.address)
	for port, location := range map[string]string{ownPort: " yes ", testport.Free(t): " in etcd "} {
		t.Setenv("QUORUMSHIM_SHIM_PORT", port)
		expectExit(t, 0, location, "status", "--endpoints", m.address, "--user", "root:secret")
		expectExit(t, 0, "leave last", "drain", "last", "--endpoints", m.address, "--user", "root:secret", "--drain-time=0", "--", "true")
	}
	if m.etcdTokens.Load() == 0 || m.shimTokens.Load() != 0 {
		t.Errorf("etcd got the token %d times and the shim %d times", m.etcdTokens.Load(), m.shimTokens.Load())
	}
}

func TestEndpointListsAsPeopleTypeThem(t *testing.T) {
	members := startStubMembers(t, 2)
	addresses := strings.NewReplacer("A", members[0].address, "B", members[1].address)
	for _, list := range []string{"A\nB\n", "A/,http://B/,", "A, B", "A,B,http://A", "A,B\r"} {
		expectExit(t, 0, `WHY\nm1 .*\nm2 .*\n($|\n)`, "status", "--endpoints", addresses.Replace(list), "--shim-port", testport.Free(t))
	}
}

func TestStatusNamesMissingProtection(t *testing.T) {
	members := startStubMembers(t, 3)
	port, _ := startStubShim(t, members[0])
	status := []string{"status", "--cluster", "--endpoints", members[0].address, "--shim-port", port}
	expectExit(t, 0, "warning: m2, m3: no shim is reachable on port "+port+".*\n remedy: run 'quorumshim serve", status...)
	expectExit(t, 0, "warning: m1: late writes are not dropped.*\n remedy: ", status...)
	expectExit(t, 0, `"cause": "no_shim"`, append(status, "-w", "json")...)
}

func TestStatusUsesAdvertisedURLsOnlyOnRequest(t *testing.T) {
	advertised := startLoginMember(t, 1)
	given := startLoginMember(t, 1, advertised.roster...)
	status := []string{"status", "--endpoints", given.address, "--user", "root:secret", "--shim-port", testport.Free(t)}
	if expectExit(t, 0, " healthy ", status...); advertised.logins.Load()+advertised.etcdTokens.Load() != 0 {
		t.Error("an advertised URL was sent credentials")
	}
	expectExit(t, 0, advertised.address, append(status, "--cluster")...)
}

func TestAShimWithoutACertificateBesideTLS(t *testing.T) {
	dir := t.TempDir()
	ours := newCA(t, dir, "ca")
	ours.issue("server", "127.0.0.1", time.Hour)
	address, port := listen(t, dir, "server", nil), testport.Free(t)
	log, _ := start(t, "serve", "--etcd-endpoint", "https://"+address, "--listen", "127.0.0.1:"+port, "--drain-time", "0")
	says(t, log, "level=WARN .*--cert-file and --key-file")
	await(t, "no: the server speaks plain text, not TLS: start it with --cert-file and --key-file",
		"--endpoints", "https://"+address, "--shim-port", port, "--cacert", filepath.Join(dir, "ca.pem"))
	expectExit(t, 0, "etcd uses TLS and the shim does not.*\n remedy: .*--cert-file",
		"status", "--endpoints", address, "--shim-port", port, "--cacert", filepath.Join(dir, "ca.pem"))
}

func TestStatusJSONHasEachField(t *testing.T) {
	member := startStubMembers(t, 1)[0]
	port, _ := startStubShim(t, member)
	var out bytes.Buffer
	cmd := newCommandWithLongTimeouts(t)
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"status", "-w", "json", "--shim-port", port, "--endpoints", "127.0.0.1:" + testport.Free(t) + "," + member.address})
	if err := cmd.Execute(); err == nil {
		t.Error("status succeeded although an endpoint is down")
	}
	var rows []map[string]json.RawMessage
	if err := json.Unmarshal(out.Bytes(), &rows); err != nil || len(rows) != 2 {
		t.Fatalf("got %s (%v), want an array of two objects", &out, err)
	}
	// Only the endpoint that is down has "why". All other fields come from the healthy member.
	fields := map[string]json.RawMessage{"why": rows[0]["why"]}
	maps.Copy(fields, rows[1])
	const timestamp = `"\d{4}-\d\d-\d\dT.+"`
	for name, want := range map[string]string{
		"endpoint": `"` + member.address + `"`, "name": `"m1"`, "cluster": `"c1"`, "member": `"1"`, "version": `"3.7.4"`,
		"leader": `"1"`, "is_leader": "true", "learner": "false", "term": "2", "serving": "true", "quorum": "true",
		"state": `"healthy"`, "since": timestamp, "checked": timestamp, "round_trip_ns": `\d+`, "shim": `"yes"`, "why": `".+"`,
		"warnings": `(?s)\[\s*{\s*"cause": "\w+",\s*"detail": ".+",\s*"remedy": ".+"\s*}\s*\]`,
	} {
		if !regexp.MustCompile("^" + want + "$").Match(fields[name]) {
			t.Errorf("%s is %s, want %s", name, fields[name], want)
		}
	}
}
