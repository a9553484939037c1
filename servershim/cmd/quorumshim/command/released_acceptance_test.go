//go:build acceptance

package command

import (
	"bytes"
	"encoding/json"
	"maps"
	"net"
	"regexp"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// These tests belong to released_test.go, and its rule applies: entries may be added, but never changed or removed.
// They need the quorum checks of a healthy member to pass in real time.

func TestReleasedGatewayRoutesAndMetrics(t *testing.T) {
	members := startStubMembers(t, 2)
	first, address, metrics := members[1].address, "127.0.0.1:"+testport.Free(t), "127.0.0.1:"+testport.Free(t)
	start(t, "gateway", "start", "--endpoints", first+","+members[0].address, "--prefer=first", "--listen-addr", address, "--metrics-listen", metrics)
	awaitPage(t, "http://"+metrics+"/health", first+" healthy")
	client, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	awaitPage(t, "http://"+metrics+"/metrics",
		`quorumwise_gateway_connections{endpoint="`+first+`"} 1`,
		`quorumwise_gateway_members{endpoint="`+first+`",state="healthy"} 1`,
		`quorumwise_gateway_unprotected{cause="checks_fail"} 0`,
		"quorumwise_gateway_connection_limit [1-9]",
		`quorumwise_gateway_refused_connections_total \d`)
	// Since 0fda215, this series exists before the first failover.
	awaitPage(t, "http://"+metrics+"/metrics", `quorumwise_gateway_disconnects_total{endpoint="`+members[0].address+`",state="unhealthy"} 0`)
	members[1].partitioned.Store(true)
	awaitPage(t, "http://"+metrics+"/metrics", `quorumwise_gateway_disconnects_total{endpoint="`+first+`",state="unhealthy"} 1`)
}

func TestReleasedStatusJSON(t *testing.T) {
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
