//go:build acceptance && linux

package programs

import (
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
