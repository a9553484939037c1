package command

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/testcert"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// tlsDaemon is a gateway or shim with mutual TLS on both sides.
type tlsDaemon struct {
	log          *output
	address, url string
}

// startTLSDaemon needs the files of enterPKI. The command ends with the flag for the member's endpoint.
func startTLSDaemon(t *testing.T, command string, flags ...string) tlsDaemon {
	metrics := "127.0.0.1:" + testport.Free(t)
	args := strings.Fields(command + " https://" + listen(t, ".", "server", nil) + " --metrics-listen " + metrics +
		" --cacert ca.pem --cert good.pem --key good.key --trusted-ca-file ca.pem --cert-file server.pem --key-file server.key")
	log, _ := start(t, append(args, flags...)...)
	return tlsDaemon{log: log, address: says(t, log, `listening address=(\S+)`)[1], url: "http://" + metrics}
}

const (
	gatewayCommand = "gateway --grpc --lend-certificate --listen-addr 127.0.0.1:0 --endpoints"
	shimCommand    = "serve --listen 127.0.0.1:0 --drain-time 0 --drop-late-writes=false --etcd-endpoint"
)

func mustRename(t *testing.T, from, to string) {
	err := os.Rename(from, to)
	if err != nil {
		t.Fatal(err)
	}
}

func mustEmpty(t *testing.T, path string) {
	err := os.Truncate(path, 0)
	if err != nil {
		t.Fatal(err)
	}
}

func (d tlsDaemon) expectAdmitted(t *testing.T, client tlsClient) {
	t.Helper()
	err := client.connect(t, d.address)
	if err != nil {
		t.Errorf("%+v is refused: %v", client, err)
	}
}

func (d tlsDaemon) expectRefused(t *testing.T, client tlsClient) {
	t.Helper()
	if client.connect(t, d.address) == nil {
		t.Errorf("%+v is admitted", client)
	}
}

func (d tlsDaemon) awaitExpiry(t *testing.T, file string, pair *testcert.Pair) {
	t.Helper()
	value := strconv.FormatFloat(float64(pair.Cert.NotAfter.Unix()), 'g', -1, 64)
	awaitPage(t, d.url+"/metrics", regexp.QuoteMeta(`quorumwise_certificate_expiry_timestamp_seconds{file="`+file+`"} `+value))
}

func (d tlsDaemon) awaitCause(t *testing.T, cause string, value int) {
	t.Helper()
	awaitPage(t, d.url+"/metrics", fmt.Sprintf(`quorum\w+_unprotected{cause=%q} %d`, cause, value))
}

func forGatewayAndShim(t *testing.T, test func(t *testing.T, command string)) {
	t.Run("gateway", func(t *testing.T) { test(t, gatewayCommand) })
	t.Run("shim", func(t *testing.T) { test(t, shimCommand) })
}

func TestExpiryOfTheCertificateForTheMembersIsReported(t *testing.T) {
	forGatewayAndShim(t, func(t *testing.T, command string) {
		authority := enterPKI(t)
		d := startTLSDaemon(t, command)
		d.awaitExpiry(t, "ca.pem", authority.Pair)

		d.awaitExpiry(t, "good.pem", authority.issue("good", "", 5*time.Minute))
		says(t, d.log, `WARN msg="the certificate \(CN=good\) in --cert good.pem expires at 20.*cause=certificate_expiry remedy=`)
		d.awaitCause(t, "certificate_expiry", 1)

		d.awaitExpiry(t, "good.pem", authority.issue("good", "", -time.Minute))
		says(t, d.log, `WARN msg="the certificate \(CN=good\) in --cert good.pem expired at 20`)

		d.awaitExpiry(t, "good.pem", authority.issue("good", "", time.Hour))
		says(t, d.log, `"warning resolved" cause=certificate_expiry`)
		d.awaitCause(t, "certificate_expiry", 0)
	})
}

func TestClientsConnectInTheMiddleOfARenewal(t *testing.T) {
	forGatewayAndShim(t, func(t *testing.T, command string) {
		authority := enterPKI(t)
		d := startTLSDaemon(t, command)
		mustEmpty(t, "server.pem")
		d.expectAdmitted(t, tlsClient{name: "good"})
		says(t, d.log, `last good certificate stays in use: server.pem contains no certificate.*cause=certificate_file`)
		d.awaitCause(t, "certificate_file", 1)

		d.awaitExpiry(t, "server.pem", authority.issue("server", "127.0.0.1", 2*time.Hour))
		d.awaitCause(t, "certificate_file", 0)
		d.expectAdmitted(t, tlsClient{name: "good"})
	})
}

func TestExpiredCertificateFailsTheGatewaysStart(t *testing.T) {
	end := enterPKI(t).issue("server", "127.0.0.1", -time.Minute).Cert.NotAfter.UTC().Format(time.RFC3339)
	expectExit(t, 3, "--cert-file server.pem: the certificate expired at "+end,
		"gateway", "--listen-addr=127.0.0.1:0", "--endpoints=127.0.0.1:"+testport.Free(t), "--cert-file=server.pem", "--key-file=server.key")
}

func TestExpiredCertificateFailsTheGatewaysHealth(t *testing.T) {
	authority := enterPKI(t)
	d := startTLSDaemon(t, gatewayCommand)
	awaitPage(t, d.url+"/health", ".* healthy")
	authority.issue("server", "127.0.0.1", -time.Minute)
	eventually(t, func() error {
		_, err := readPage(d.url + "/health")
		if !strings.Contains(fmt.Sprint(err), "--cert-file server.pem expired at") {
			return fmt.Errorf("/health does not fail with the cause: %v", err)
		}
		return nil
	})
	expectStatus(t, d.url+"/health", http.StatusServiceUnavailable)
	authority.issue("server", "127.0.0.1", time.Hour)
	awaitPage(t, d.url+"/health", ".* healthy")
}

func TestGatewayReadsTheCRLForEachConnection(t *testing.T) {
	enterPKI(t)
	d := startTLSDaemon(t, gatewayCommand, "--client-crl-file=empty.der")
	bad := tlsClient{name: "bad", sessions: tls.NewLRUClientSessionCache(1)}
	d.expectAdmitted(t, bad)
	mustRename(t, "crl.pem", "empty.der")
	d.expectRefused(t, bad)
	says(t, d.log, `a client was refused.*CN=bad.* is revoked by empty.der`)

	mustEmpty(t, "empty.der")
	d.expectRefused(t, bad)
	d.expectAdmitted(t, tlsClient{name: "good"})
	d.awaitCause(t, "certificate_file", 1)
}

func TestGatewayAppliesTheTLSPolicy(t *testing.T) {
	enterPKI(t)
	tls13 := tlsClient{name: "good", version: tls.VersionTLS13}
	aes128 := tlsClient{name: "good", version: tls.VersionTLS12, suites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}}
	aes256 := tlsClient{name: "good", version: tls.VersionTLS12, suites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384}}
	for flag, clients := range map[string]struct{ admitted, refused tlsClient }{
		"--tls-min-version=TLS1.3": {tls13, aes128},
		"--tls-max-version=TLS1.2": {aes128, tls13},
		"--listen-cipher-suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": {aes256, aes128},
	} {
		t.Run(flag, func(t *testing.T) {
			d := startTLSDaemon(t, gatewayCommand, flag)
			d.expectAdmitted(t, clients.admitted)
			d.expectRefused(t, clients.refused)
		})
	}
}

func TestLogTellsRefusalsApartAndIgnoresAReset(t *testing.T) {
	authority := enterPKI(t)
	d := startTLSDaemon(t, gatewayCommand)
	conn, err := net.Dial("tcp", d.address)
	if err != nil {
		t.Fatal(err)
	}
	d.expectAdmitted(t, tlsClient{name: "good"}) // The gateway has accepted the first connection by now.
	conn.(*net.TCPConn).SetLinger(0)
	conn.Close()

	authority.issue("late", "", -time.Minute)
	d.expectRefused(t, tlsClient{name: "late"})
	says(t, d.log, `its certificate is not valid.* subject="CN=late" error=.*has expired`)

	_, err = tls.Dial("tcp", d.address, &tls.Config{RootCAs: x509.NewCertPool(), MaxVersion: tls.VersionTLS12})
	if err == nil {
		t.Fatal("a client without CAs has accepted the gateway")
	}
	says(t, d.log, `a client has rejected the gateway's certificate.* remedy=`)
	if strings.Contains(d.log.String(), "reset") {
		t.Errorf("the reset is logged:\n%s", d.log)
	}
}
