//go:build acceptance && linux

package programs

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The clients speak plain text and have no login, so only the gateway's certificate admits them.
func TestLentCertificateServesProgramsButNoWebPage(t *testing.T) {
	python := setting(t, "QUORUMWISE_PYTHON")
	t.Parallel()
	s := newStage(t, cluster.Config{TLS: true})
	s.gateway.flags = []string{"--cert-file=", "--key-file="}
	s.gateway.start()
	_, err := s.admin.Put(s.setupContext(), "k", "value")
	must(t, err)
	host, port, err := net.SplitHostPort(s.gateway.address)
	must(t, err)

	const (
		encodedValue = "dmFsdWU="
		page         = "http://page.test"
	)
	curl := []string{"curl", "--silent", "--include", "--data", `{"key": "aw=="}`, "http://" + s.gateway.address + "/v3/kv/range"}
	watch := []string{python, "testdata/websocket_watch.py", "ws://" + s.gateway.address + "/v3/watch"}
	etcd3gw := replace(s, recipe(s, "python3-etcd3gw"), "127.0.0.1", host, "23790", port) + `print(client.get("k"))`
	version := []string{"curl", "--silent", "--include", "http://" + s.gateway.address + "/version"}
	for name, tt := range map[string]struct {
		command []string
		want    string
	}{
		"curl":                       {curl, encodedValue},
		"etcd3gw":                    {[]string{python, "-c", etcd3gw}, "[b'value']"},
		"websocket-client":           {watch, encodedValue},
		"curl for the version":       {version, "etcdserver"},
		"curl as a rebound page":     {append(version, "--header", "Host: page.test:"+port), "403 Forbidden"},
		"curl as a page":             {append(curl, "--header", "Origin: "+page), "403 Forbidden"},
		"websocket-client as a page": {append(watch, page), "403 Forbidden"},
	} {
		output, err := exec.CommandContext(s.setupContext(), tt.command[0], tt.command[1:]...).CombinedOutput()
		if !strings.Contains(string(output), tt.want) {
			t.Errorf("%s does not print %q (%v):\n%s", name, tt.want, err, output)
		}
	}
}
