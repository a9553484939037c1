//go:build acceptance && linux

package programs

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestVault(t *testing.T) {
	vault := setting(t, "QUORUMWISE_VAULT")
	compare(t, program{
		start:         func(in *instance) { startVault(in, vault) },
		gateways:      func(s *stage) []*gateway { return []*gateway{s.gateway.advertising()} },
		stream:        "LeaseKeepAlive",
		failoverLimit: slowFailover,
		cutLength:     20 * time.Second, // This outlasts the lease of the active node, which is 15 s.
	})
}

// startVault initializes and unseals one node, and then writes and lists secrets. Reading one would only reach Vault's cache.
func startVault(in *instance, vault string) {
	address := in.listen(in.name, 8200)
	in.run("vault.hcl", replace(in, recipe(in, "Vault"), "http://"+pageGateway, in.urls(","), "/vault/", "/"+in.name+"/",
		"127.0.0.1:8200", address, "127.0.0.1:8201", in.listen(in.name, 8201)), vault, "server", "-config")

	var secrets struct {
		Keys  []string
		Token string `json:"root_token"`
	}
	call := func(ctx context.Context, method, path, body string) (string, error) {
		return request(ctx, method, "http://"+address+"/v1/"+path, body, "X-Vault-Token", secrets.Token)
	}
	setUp := func(method, path, body string) (answer string) {
		in.await(fmt.Sprintf("%s answers %s %s", in.name, method, path), func() bool {
			var err error
			answer, err = call(in.Context(), method, path, body)
			return err == nil
		})
		return answer
	}
	must(in, json.Unmarshal([]byte(setUp(http.MethodPut, "sys/init", `{"secret_shares": 1, "secret_threshold": 1}`)), &secrets))
	setUp(http.MethodPut, "sys/unseal", fmt.Sprintf(`{"key": %q}`, secrets.Keys[0]))
	setUp(http.MethodGet, "sys/health", "") // Only the active node answers with 200.
	setUp(http.MethodPost, "sys/mounts/secret", `{"type": "kv"}`)

	in.work(writes, func(ctx context.Context) error {
		_, err := call(ctx, http.MethodPut, "secret/greeting", `{"text": "hello"}`)
		return err
	})
	in.work(reads, func(ctx context.Context) error {
		list, err := call(ctx, "LIST", "secret", "")
		if err == nil && !strings.Contains(list, `"greeting"`) {
			return fmt.Errorf("the list lacks the secret: %s", list)
		}
		return err
	})
	in.inspect = func(f *figures, _ time.Time) {
		if strings.Contains(in.process.Output(), "leadership lost") {
			f.losses = append(f.losses, "the active node has stepped down")
		}
	}
}
