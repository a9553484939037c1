package connect

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/testcert"
)

// selfSigned returns a certificate for the host "etcd" and its key, as PEM.
func selfSigned(t *testing.T) (certificate, key string) {
	pair, err := testcert.Issue(testcert.Request{Hosts: []string{"etcd"}})
	if err != nil {
		t.Fatal(err)
	}
	return string(pair.CertPEM), string(pair.KeyPEM)
}

func save(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// handshake returns the result as the server sees it.
func handshake(t *testing.T, client, server Files) error {
	cfg, err := client.ForClient().ClientConfig()
	if err != nil {
		t.Fatal(err)
	}
	cfg.ServerName = "etcd"
	reload := func(*tls.ClientHelloInfo) (*tls.Config, error) { return server.ForServer("").handshakeConfig(nil) }
	lis, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetConfigForClient: reload})
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	dialled, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialled.Close()
	go io.Copy(io.Discard, tls.Client(dialled, cfg))
	accepted, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	return accepted.(*tls.Conn).Handshake()
}

func TestPEMAsEditorsSaveIt(t *testing.T) {
	certificate, key := selfSigned(t)
	unrelated, _ := selfSigned(t)
	for name, edit := range map[string]func(string) string{
		"BOM":      func(s string) string { return "\ufeff" + s },
		"CRLF":     func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"combined": func(s string) string { return "Bag Attributes\n" + s + key },
	} {
		files := Files{CA: save(t, edit(unrelated+certificate)), Cert: save(t, edit(certificate)), Key: save(t, edit(key))}
		if err := handshake(t, files, files); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestBothSidesVerifyCertificates(t *testing.T) {
	certificate, key := selfSigned(t)
	otherCertificate, otherKey := selfSigned(t)
	ours, other := save(t, certificate+key), save(t, otherCertificate+otherKey)
	for name, client := range map[string]Files{"no certificate": {CA: ours}, "untrusted client": {ours, other, other}, "untrusted server": {other, ours, ours}} {
		if handshake(t, client, Files{ours, ours, ours}) == nil {
			t.Errorf("%s: the handshake succeeded", name)
		}
	}
}

func TestUnusableFileIsNamed(t *testing.T) {
	certificate, key := selfSigned(t)
	_, otherKey := selfSigned(t)
	for want, cases := range map[string][]Files{
		"file.pem contains no certificate": {{CA: save(t, key)}, {Cert: save(t, ""), Key: save(t, key)}},
		"file.pem has an incomplete":       {{CA: save(t, certificate[:100])}, {Cert: save(t, certificate+certificate[:100]), Key: save(t, key)}},
		"file.pem has an indented":         {{CA: save(t, certificate+"  "+certificate)}, {Cert: save(t, certificate), Key: save(t, "  "+key)}},
		"file.pem are not a certificate":   {{Cert: save(t, certificate), Key: save(t, "")}, {Cert: save(t, certificate), Key: save(t, otherKey)}},
	} {
		for i, files := range cases {
			if _, err := files.ForClient().ClientConfig(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("case %d: got %v, want %q", i, err, want)
			}
		}
	}
}
