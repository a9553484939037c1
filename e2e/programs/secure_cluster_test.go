//go:build acceptance && linux

package programs

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// useTheGateway follows the guide's steps. It expects the guide's gateway for plain-text clients in the background, and the
// command for TLS in $gateway.
const useTheGateway = `
plain=$!
ETCDCTL_ENDPOINTS=http://127.0.0.1:23790 env -u ETCDCTL_CACERT -u ETCDCTL_CERT -u ETCDCTL_KEY etcdctl --dial-timeout 20s put key value
kill $plain && wait $plain
eval "exec $gateway --metrics-listen 127.0.0.1:23791" &
ETCDCTL_ENDPOINTS=https://127.0.0.1:23790 etcdctl --dial-timeout 20s get key | grep value
curl -fsS --cacert ca.pem https://127.0.0.1:23790/v3/auth/authenticate -d "{\"name\": \"root\", \"password\": \"$(cat root.password)\"}"
quorumshim drain m2 -- env ETCDCTL_ENDPOINTS=https://127.0.0.2:2379 etcdctl defrag
curl -fs 127.0.0.1:23791/health
kill $!
`

func TestGuideToTLSWorksOnTheExampleCluster(t *testing.T) {
	skipIfShort(t)
	etcd, etcdctl := setting(t, "QUORUMWISE_ETCD"), setting(t, "QUORUMWISE_ETCDCTL")
	tools := rehearsalTools(t)
	for _, clientCerts := range []string{"false", "true"} {
		t.Run("client certificates "+clientCerts, func(t *testing.T) {
			r := &rehearsal{T: t, home: unprivilegedHome(t), path: []string{tools, filepath.Dir(etcd), filepath.Dir(etcdctl)}}
			addUser, issue, status, gateway := r.stepsOfTheGuideToTLS()
			if clientCerts == "true" {
				issue += replace(r, issue, "/CN=localhost", "/O=gateway", "server.", "gateway.")
				status += " --cert gateway.pem --key gateway.key"
				gateway += " --cert gateway.pem --key gateway.key --grpc --lend-certificate"
			}
			r.env = []string{"CLIENT_CERTS=" + clientCerts, "gateway=" + gateway}
			r.write("secure-cluster.sh", r.readDoc("secure-cluster.sh"))
			plain := replace(r, gateway, "--cert-file server.pem --key-file server.key", "--grpc")
			r.write("steps.sh", addUser+issue+r.checksOfTheSettings(status)+plain+" &"+useTheGateway)
			output := r.runIsolated("sh secure-cluster.sh sh -e steps.sh")
			if strings.Contains(output, "event=warning") || strings.Contains(output, "no shim") {
				t.Errorf("want a gateway without a warning, and a shim at each member:\n%s", output)
			}
		})
	}
}

// stepsOfTheGuideToTLS returns the commands of the guide's first three steps, for the members of the example cluster.
func (r *rehearsal) stepsOfTheGuideToTLS() (addUser, issue, status, gateway string) {
	_, section, _ := strings.Cut(r.readDoc("gateway.md"), "\n## TLS and permissions\n")
	section = replace(r, section, "//a:", "//127.0.0.1:", "//b:", "//127.0.0.2:", "//c:", "//127.0.0.3:", "PASSWORD", "$(cat root.password)")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, 4)
	if len(blocks) != 4 {
		r.Fatalf("the guide has %d blocks of commands, want 4", len(blocks))
	}
	return blocks[0][1], blocks[1][1], strings.TrimSpace(blocks[2][1]), strings.TrimSpace(blocks[3][1])
}

// checksOfTheSettings returns commands that fail unless status accepts the gateway's password, and no other.
func (r *rehearsal) checksOfTheSettings(status string) string {
	mistaken := replace(r, status, "gateway.password", "shim.password")
	return status + "\n" + mistaken + " 2>&1 | grep 'wrong user or password'\n"
}
