package profiling

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestRecordingOutlastsTheServersTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out io.Writer
		handler := recorder{start: func(w io.Writer) error { out = w; return nil }, stop: func() { io.WriteString(out, "samples") }}
		server, lis := &http.Server{Handler: handler, ReadTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second}, fakemember.Listen()
		go server.Serve(lis)
		defer server.Close()
		conn, err := lis.DialContext(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		began := time.Now()
		io.WriteString(conn, "GET /?seconds=60 HTTP/1.0\r\n\r\n")
		if response, _ := io.ReadAll(conn); !strings.HasSuffix(string(response), "samples") || time.Since(began) != time.Minute {
			t.Errorf("got %q after %v, want the samples after a minute", response, time.Since(began))
		}
	})
}

func TestBadDurationIsRefused(t *testing.T) {
	for _, path := range []string{"profile?seconds=0", "profile?seconds=-1", "trace?seconds=soon", "trace?seconds=99999999999", "heap?seconds=5"} {
		page := httptest.NewRecorder()
		if Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/debug/pprof/"+path, nil)); page.Code != http.StatusBadRequest {
			t.Errorf("%s: status %d, want 400", path, page.Code)
		}
	}
}
