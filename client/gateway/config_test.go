package gateway

import (
	"strings"
	"testing"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestPlainTextToTLSEndpointsIsLogged(t *testing.T) {
	for name, c := range map[string]struct {
		config Config
		warns  bool
	}{
		"https":                  {Config{Endpoints: []string{"https://a:2379"}}, true},
		"https with credentials": {Config{Endpoints: []string{"https://a:2379"}, Credentials: credentials.NewTLS(nil)}, false},
		"http":                   {Config{Endpoints: []string{"http://a:2379", "b:2379"}}, false},
		"SRV records with TLS":   {Config{DiscoverySRV: "example.test"}, true},
		"any SRV records":        {Config{DiscoverySRV: "example.test", InsecureDiscovery: true}, false},
	} {
		output := captureLog(t)
		newGateway(c.config, fakemember.Listen()).views.close()
		if warned := strings.Contains(output.String(), "Config.Credentials"); warned != c.warns {
			t.Errorf("%s: warned is %v, want %v", name, warned, c.warns)
		}
	}
}
