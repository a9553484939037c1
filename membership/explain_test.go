package membership

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// answerAndClose returns a server that sends a text on each connection, and then ends it without a reset.
func answerAndClose(t *testing.T, text string) net.Listener {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	go func() {
		for {
			conn, err := server.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Read(make([]byte, 1))
			_, _ = io.WriteString(conn, text)
			_ = conn.(*net.TCPConn).CloseWrite()
			_, _ = io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	return server
}

// The errors come from gRPC and crypto/tls themselves, so this test fails if those change their wording.
func TestFailedHandshakesKeepTheirTexts(t *testing.T) {
	secure := httptest.NewUnstartedServer(nil)
	secure.EnableHTTP2 = true
	secure.StartTLS()
	defer secure.Close()
	roots := x509.NewCertPool()
	roots.AddCert(secure.Certificate())
	afterExpiry := func() time.Time { return secure.Certificate().NotAfter.Add(time.Hour) }
	rejected := Diagnosis{NeverConnected: true, HandshakeFailed: true, RejectedByTLS: true}
	unknownCA, plainText := rejected, rejected
	unknownCA.UnknownCA, plainText.SpeaksPlainText = true, true
	for _, tt := range []struct {
		server    net.Listener
		config    *tls.Config // Nil for plain text.
		want      Diagnosis   // Without its Failure.
		explained string
	}{
		{secure.Listener, &tls.Config{RootCAs: x509.NewCertPool()}, unknownCA, "a CA that we do not trust"},
		{secure.Listener, &tls.Config{RootCAs: roots, ServerName: "other.test"}, rejected, "is for another name"},
		{secure.Listener, &tls.Config{RootCAs: roots, Time: afterExpiry}, rejected, "or the clock is wrong"},
		{secure.Listener, &tls.Config{RootCAs: roots}, Diagnosis{NotEtcd: true}, "is not etcd"},
		{answerAndClose(t, "plain text"), &tls.Config{}, plainText, "speaks plain text, not TLS"},
		{answerAndClose(t, ""), &tls.Config{}, Diagnosis{NeverConnected: true, HandshakeFailed: true}, "closes TLS connections"},
		{answerAndClose(t, ""), nil, Diagnosis{}, "closes plain-text connections"},
	} {
		creds := insecure.NewCredentials()
		if tt.config != nil {
			creds = credentials.NewTLS(tt.config)
		}
		err := connectionError(t, tt.server, creds, time.Minute)
		got := Diagnose(err)
		got.Failure = Failure{}
		if got != tt.want || !strings.Contains(Explain(err), tt.explained) {
			t.Errorf("%v is diagnosed as %+v and explained as %q; want %+v and %q", err, got, Explain(err), tt.want, tt.explained)
		}
	}
}

func TestProxyWithoutItsMemberIsNotTakenForAnotherServer(t *testing.T) {
	for code, want := range map[int]string{
		http.StatusBadGateway: proxyWithoutMember, http.StatusServiceUnavailable: proxyWithoutMember,
		http.StatusGatewayTimeout: proxyWithoutMember, http.StatusForbidden: notEtcd,
	} {
		proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "", code) }))
		proxy.Config.Protocols = new(http.Protocols)
		proxy.Config.Protocols.SetUnencryptedHTTP2(true)
		proxy.Start()
		err := connectionError(t, proxy.Listener, insecure.NewCredentials(), time.Minute)
		proxy.Close()
		if Explain(err) != want || Diagnose(err).NotEtcd != (want == notEtcd) {
			t.Errorf("%v is diagnosed as %+v, want %q", err, Diagnose(err), want)
		}
	}
}
