package etcdconfig

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/testcert"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// selfSigned writes a certificate for a host name to the file of that name.
func selfSigned(t *testing.T, name string, usages ...x509.ExtKeyUsage) string {
	pair, err := testcert.Issue(testcert.Request{Hosts: []string{name}, Usages: usages})
	if err != nil {
		t.Fatal(err)
	}
	return writeFile(t, name, string(pair.CertPEM))
}

func enterDirWith(t *testing.T, files ...string) {
	t.Chdir(t.TempDir())
	for _, file := range files {
		writeFile(t, file, "")
	}
}

func TestClientFiles(t *testing.T) {
	enterDirWith(t, "k", "k2")
	both, server, other := selfSigned(t, "both"), selfSigned(t, "server", x509.ExtKeyUsageServerAuth), selfSigned(t, "other")
	for want, security := range map[string]Security{
		"{server  } <nil>":        {CertFile: server, KeyFile: "k"},
		"{both both k} <nil>":     {CertFile: both, KeyFile: "k", TrustedCAFile: other},
		"{server other k2} <nil>": {CertFile: server, KeyFile: "k", TrustedCAFile: other, ClientCertFile: other, ClientKeyFile: "k2"},
		"give --cert and --key":   {CertFile: server, KeyFile: "k", TrustedCAFile: other},
		"give --cacert":           {},
	} {
		if got := fmt.Sprint(Config{Security: security}.ClientFiles(connect.Files{})); !strings.HasSuffix(got, want) {
			t.Errorf("%+v: got %s, want %s", security, got, want)
		}
	}
}

func TestShimServesTLSAsEtcdDoes(t *testing.T) {
	enterDirWith(t, "c", "k", "ca")
	mutual := Security{CertFile: "c", KeyFile: "k", TrustedCAFile: "ca"}
	for want, c := range map[string]Config{
		"{ca c k} <nil>":         {ListenClientURLs: "http://127.0.0.1:1,https://10.0.0.1:1", Security: mutual},
		"{  } <nil>":             {ListenClientURLs: "http://10.0.0.1:1", Security: mutual},
		"give --trusted-ca-file": {Security: Security{CertFile: "c", KeyFile: "k", ClientCertAuth: "true"}},
	} {
		if got := fmt.Sprint(c.ServerFiles(connect.Files{})); !strings.HasSuffix(got, want) {
			t.Errorf("%+v: got %s, want %s", c, got, want)
		}
	}
}
