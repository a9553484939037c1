//go:build acceptance && linux

package programs

import (
	"bufio"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// curl is stricter about HTTP/2's settings than the clients in Go, and chooses that protocol by default.
func TestJSONWorksWithCurlOverTLS(t *testing.T) {
	t.Parallel()
	s := newStage(t, cluster.Config{TLS: true})
	s.gateway.start()
	s.put("k", "value")
	certs := s.cluster.Members()[0].Certs()
	for _, protocol := range []string{"--http1.1", "--http2"} {
		output, err := exec.CommandContext(s.setupContext(), "curl", protocol, "--silent", "--show-error", "--cacert", certs.CA,
			"--data", `{"key": "aw=="}`, "https://"+s.gateway.address+"/v3/kv/range").CombinedOutput()
		if !strings.Contains(string(output), `"dmFsdWU="`) {
			t.Errorf("curl %s does not print the value (%v):\n%s", protocol, err, output)
		}
	}
}

// The headers are those that docs/gateway.md prescribes for a body that stays open.
func TestJSONWatchAnswersCurlWhileItsBodyIsOpen(t *testing.T) {
	t.Parallel()
	s := newStage(t, cluster.Config{})
	s.gateway.start()
	curl := exec.CommandContext(s.setupContext(), "curl", "--silent", "--no-buffer", "--request", "POST", "--upload-file", ".",
		"--header", "Expect:", "--header", "Connection: close", "http://"+s.gateway.address+"/v3/watch")
	requests, err := curl.StdinPipe()
	must(t, err)
	output, err := curl.StdoutPipe()
	must(t, err)
	must(t, curl.Start())
	defer curl.Wait()
	defer curl.Process.Kill()
	responses := bufio.NewScanner(output)
	for watch := range 2 {
		_, err = io.WriteString(requests, `{"create_request": {"key": "aw=="}}`)
		must(t, err)
		if !scanUntil(responses, `"created":true`) {
			t.Fatalf("watch %d has not been created", watch)
		}
	}
}

// scanUntil reports whether a line has the text.
func scanUntil(lines *bufio.Scanner, text string) bool {
	for lines.Scan() {
		if strings.Contains(lines.Text(), text) {
			return true
		}
	}
	return false
}
