//go:build acceptance

package command

import (
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// This test needs real time: a shim that is paused often reports that instead of the fault.

func TestFaultsTowardsEtcdAreNamedInLogAndStatus(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	ours, other := newCA(t, dir, "ca"), newCA(t, dir, "other")
	ours.issue("server", "127.0.0.1", time.Hour)
	ours.issue("elsewhere", "127.0.0.9", time.Hour)
	ours.issue("expired", "127.0.0.1", -time.Hour)
	other.issue("stranger", "127.0.0.1", time.Hour)
	client := func(name string) []string {
		return []string{"--cacert", file("ca.pem"), "--cert", file(name + ".pem"), "--key", file(name + ".key")}
	}
	for _, tt := range []struct {
		name, scheme, server string // certificate of etcd
		flags                []string
		why                  string
	}{
		{"wrong CA", "https", "server", []string{"--cacert", file("other.pem")}, "signed by a CA that we do not trust"},
		{"no client certificate", "https", "server", []string{"--cacert", file("ca.pem")}, "wants a client certificate"},
		{"client certificate of another CA", "https", "server", client("stranger"), "does not know the CA"},
		{"expired client certificate", "https", "server", client("expired"), "refuses our client certificate: it has expired"},
		{"wrong name", "https", "elsewhere", client("server"), "is for another name"},
		{"expired certificate", "https", "expired", client("server"), "the server's certificate has expired"},
		{"plain text to TLS", "http", "server", nil, "use https"},
		{"TLS to plain text", "https", "", client("server"), "use http"},
		{"wrong password", "https", "server", append(client("server"), "--user", "a:b"), "wrong user or password"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			address, port := listen(t, dir, tt.server, ours.Cert), testport.Free(t)
			log, _ := start(t, append([]string{"serve", "--etcd-endpoint", tt.scheme + "://" + address, "--listen", "127.0.0.1:" + port,
				"--cert-file", file("server.pem"), "--key-file", file("server.key"), "--drain-time", "0"}, tt.flags...)...)
			await(t, "yes .*"+tt.why, append(client("server"), "--endpoints", "https://"+address, "--shim-port", port)...)
			says(t, log, regexp.QuoteMeta(tt.why))
		})
	}
}
