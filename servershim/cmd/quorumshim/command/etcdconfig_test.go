package command

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

const (
	mutualTLSVariables = "ETCD_CERT_FILE=server.pem\nETCD_KEY_FILE=server.key\nETCD_TRUSTED_CA_FILE=ca.pem\n"
	mutualTLSYAML      = "client-transport-security:\n  cert-file: server.pem\n  key-file: server.key\n  trusted-ca-file: ca.pem\n"
)

// enterPKI changes to a directory with a server certificate and those of the clients "good" and
// "bad". The latter is revoked by crl.der and crl.pem, but not by empty.der.
func enterPKI(t *testing.T) *ca {
	t.Chdir(t.TempDir())
	authority := newCA(t, ".", "ca")
	authority.issue("server", "127.0.0.1", time.Hour)
	authority.issue("good", "127.0.0.2", time.Hour)
	bad := authority.issue("bad", "127.0.0.3", time.Hour).Cert
	revoke := func(certificates ...*x509.Certificate) []byte {
		der, err := authority.Revoke(certificates...)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	der := revoke(bad)
	for name, data := range map[string][]byte{"empty.der": revoke(), "crl.der": der, "crl.pem": pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return authority
}

func serveArgsFor(t *testing.T, config string, flags ...string) []string {
	return append([]string{"serve", "--etcd-config", tempFile(t, "etcd.conf", config), "--listen=127.0.0.1:0", "--drain-time=0",
		"--drop-late-writes=false", "--etcd-endpoint=https://" + listen(t, ".", "server", nil)}, flags...)
}

// startFromConfig returns the address of a shim that runs with this configuration of etcd.
func startFromConfig(t *testing.T, config string, flags ...string) string {
	log, _ := start(t, serveArgsFor(t, config, flags...)...)
	return says(t, log, `listening address=(\S+)`)[1]
}

type tlsClient struct {
	name     string
	version  uint16
	suites   []uint16
	sessions tls.ClientSessionCache
}

// emptySettings is the frame with which an HTTP/2 client follows its preface.
const emptySettings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// connect waits for the server's first byte, because TLS 1.3 reports a refusal after the handshake.
func (c tlsClient) connect(t *testing.T, address string) error {
	cfg, err := connect.Files{CA: "ca.pem", Cert: c.name + ".pem", Key: c.name + ".key"}.ForClient().ClientConfig()
	if err != nil {
		t.Fatal(err)
	}
	cfg.MinVersion, cfg.MaxVersion, cfg.CipherSuites = c.version, c.version, c.suites
	cfg.NextProtos, cfg.ClientSessionCache = []string{"h2"}, c.sessions
	conn, err := tls.Dial("tcp", address, cfg)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, http2.ClientPreface+emptySettings) // The gateway waits for it. A refusal shows in the read.
	_, err = conn.Read(make([]byte, 1))
	return err
}

func TestShimRefusesTheClientsThatEtcdRefuses(t *testing.T) {
	enterPKI(t)
	good, bad := tlsClient{name: "good"}, tlsClient{name: "bad"}
	tls13 := tlsClient{name: "good", version: tls.VersionTLS13}
	aes128 := tlsClient{name: "good", version: tls.VersionTLS12, suites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}}
	aes256 := tlsClient{name: "good", version: tls.VersionTLS12, suites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384}}
	for setting, clients := range map[string]struct{ admitted, refused tlsClient }{
		"ETCD_CLIENT_CRL_FILE=crl.der":                               {good, bad},
		"ETCD_CLIENT_CRL_FILE=crl.pem":                               {good, bad},
		"ETCD_CLIENT_CERT_ALLOWED_HOSTNAME=a,127.0.0.2":              {good, bad},
		"ETCD_TLS_MIN_VERSION=TLS1.3":                                {tls13, aes128},
		"ETCD_TLS_MAX_VERSION=TLS1.2":                                {aes128, tls13},
		"ETCD_CIPHER_SUITES=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": {aes256, aes128},
		"  allowed-cn: [good, 'bad,worse']":                          {good, bad},
		"  allowed-cn: good":                                         {good, bad},
		"  allowed-hostname: [127.0.0.2]":                            {good, bad},
		"tls-min-version: TLS1.3":                                    {tls13, aes128},
		"tls-max-version: TLS1.2":                                    {aes128, tls13},
		"cipher-suites: [TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]":   {aes256, aes128},
		"ClientTLSInfo: {CRLFile: crl.der}":                          {good, bad},
		"ClientTLSInfo: {AllowedCN: good}":                           {good, bad},
		"ClientTLSInfo: {AllowedHostname: 127.0.0.2}":                {good, bad},
		"ClientTLSInfo: {CipherSuites: [0xc02c]}":                    {aes256, aes128},
	} {
		t.Run(setting, func(t *testing.T) {
			config := mutualTLSYAML
			if strings.HasPrefix(setting, "ETCD_") {
				config = mutualTLSVariables
			}
			shim := startFromConfig(t, config+setting)
			if err := clients.admitted.connect(t, shim); err != nil {
				t.Errorf("%+v is refused: %v", clients.admitted, err)
			}
			if clients.refused.connect(t, shim) == nil {
				t.Errorf("%+v is admitted", clients.refused)
			}
		})
	}
}

func TestCRLIsReadForEachConnection(t *testing.T) {
	enterPKI(t)
	shim := startFromConfig(t, mutualTLSVariables+"ETCD_CLIENT_CRL_FILE=empty.der")
	resuming := tlsClient{name: "bad", sessions: tls.NewLRUClientSessionCache(1)}
	if err := resuming.connect(t, shim); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename("crl.der", "empty.der"); err != nil || resuming.connect(t, shim) == nil {
		t.Errorf("a revoked client resumes its session (%v)", err)
	}
	if err := os.Remove("empty.der"); err != nil || resuming.connect(t, shim) == nil {
		t.Errorf("a client is admitted while the CRL is missing (%v)", err)
	}
}

func TestClearedCATurnsCertificateChecksOff(t *testing.T) {
	enterPKI(t)
	shim := startFromConfig(t, mutualTLSVariables+"ETCD_CLIENT_CRL_FILE=missing\nETCD_CLIENT_CERT_ALLOWED_HOSTNAME=a", "--trusted-ca-file=")
	if err := (tlsClient{name: "bad"}).connect(t, shim); err != nil {
		t.Error(err)
	}
}

// startupError returns the message with which serve refuses this configuration of etcd.
func startupError(t *testing.T, config string, flags ...string) string {
	cmd := newCommandWithLongTimeouts(t)
	cmd.SetArgs(serveArgsFor(t, config, flags...))
	cmd.SetErr(io.Discard)
	ctx, cancel := context.WithTimeout(t.Context(), eventTimeout)
	defer cancel()
	if err := cmd.ExecuteContext(ctx); err != nil {
		return err.Error()
	}
	return "no error"
}

func TestUnusableRestrictionStopsTheShim(t *testing.T) {
	enterPKI(t)
	for _, setting := range []string{"CLIENT_CRL_FILE=missing", "CLIENT_CRL_FILE=good.pem", "CIPHER_SUITES=ROT13", "TLS_MIN_VERSION=TLS9", "TLS_MAX_VERSION=TLS9"} {
		_, value, _ := strings.Cut(setting, "=")
		if got := startupError(t, mutualTLSVariables+"ETCD_"+setting); !strings.Contains(got, value) {
			t.Errorf("%s: %s", setting, got)
		}
	}
}

func TestMissingCertificatesNameEveryFlag(t *testing.T) {
	enterPKI(t)
	const https = "ETCD_LISTEN_CLIENT_URLS=https://127.0.0.1:1\n"
	for _, tt := range []struct{ config, given, want string }{
		{https, "", "--cacert --cert-file --key-file"},
		{https + "ETCD_CLIENT_CERT_AUTH=true", "", "--cacert --cert --key --cert-file --key-file --trusted-ca-file"},
		{https + "ETCD_TRUSTED_CA_FILE=ca.pem", "--cacert=ca.pem", "--cert --key --cert-file --key-file"},
		{mutualTLSVariables + "ETCD_KEY_FILE=missing", "", "--cert --key --cert-file --key-file"},
		{mutualTLSVariables + "ETCD_TRUSTED_CA_FILE=missing", "", "--cacert --trusted-ca-file"},
	} {
		message := startupError(t, tt.config, strings.Fields(tt.given)...)
		flags := regexp.MustCompile(`--[a-z-]+`).FindAllString(strings.TrimPrefix(message, "--etcd-config"), -1)
		if !slices.Equal(flags, strings.Fields(tt.want)) {
			t.Errorf("%q: %s\nwant %s", tt.config, message, tt.want)
		}
	}
}
