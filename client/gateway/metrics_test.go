package gateway

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/picker"
)

func TestMetricsPortLimitsItsConnectionsAndKeepsNoIdleOne(t *testing.T) {
	const limit = 16
	// net/http can linger before it closes a connection with an unread body. How long depends on the version of Go, so the
	// margin only has to tell a request that has waited for one read timeout from one that has waited for none or two.
	const margin = metricsReadTimeout / 2
	if got := metricsConnectionLimit(64); got != limit {
		t.Errorf("64 descriptors allow %d connections, want %d", got, limit)
	}
	for name, others := range map[string]struct {
		send  string
		delay time.Duration
	}{
		"idle scrapers":  {"GET /health HTTP/1.1\r\nHost: gateway\r\n\r\n", 0},
		"stalled header": {"GET /", metricsReadTimeout},
		"stalled body":   {"GET /health HTTP/1.1\r\nHost: gateway\r\nContent-Length: 1\r\n\r\n", metricsReadTimeout},
	} {
		play(t, Config{Endpoints: three}, "", func(s *story) {
			s.lis = fakemember.Listen() // The clients of this story connect to the metrics port.
			defer s.serveMetricsOn(s.lis, limit).Close()
			time.Sleep(time.Second)
			for range limit {
				conn := s.connects()
				io.WriteString(conn, others.send)
				go io.Copy(io.Discard, conn)
			}
			began := time.Now()
			conn := s.connects()
			io.WriteString(conn, "GET /health HTTP/1.0\r\n\r\n")
			page, _ := io.ReadAll(conn)
			if took := time.Since(began); !strings.Contains(string(page), "200 OK") || took < others.delay || took > others.delay+margin {
				s.Errorf("%s: got %q after %v, want status 200 after %v to %v", name, page, took, others.delay, others.delay+margin)
			}
		})
	}
}

func TestEmbeddingProgramMayRegisterTheClientsMetrics(t *testing.T) {
	handler := newGateway(Config{GRPC: &GRPCConfig{}}, fakemember.Listen()).metricsHandler()
	for _, collector := range picker.Metrics() {
		prometheus.MustRegister(collector)
		defer prometheus.Unregister(collector)
	}
	page := httptest.NewRecorder()
	handler.ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if n := strings.Count(page.Body.String(), "\nquorumwise_client_repeated_reads_total "); page.Code != http.StatusOK || n != 1 {
		t.Errorf("got status %d and the series %d times, want 200 and once", page.Code, n)
	}
}

func TestFinalDotOfAnEndpointIsDialedButNotInItsLabel(t *testing.T) {
	dotted := []string{"a.test.:2379", "b.test.:2379", "c.test.:2379"}
	prepare := func(s *story) {
		s.Cluster.Close()
		s.Cluster = fakemember.New(dotted...)
		s.Cleanup(s.Cluster.Close)
	}
	for _, mode := range []*GRPCConfig{nil, {}} {
		playPrepared(t, Config{Endpoints: dotted, NoDiscovery: true, GRPC: mode}, prepare, func(s *story) {
			if mode == nil {
				defer s.connects().Close()
			}
			time.Sleep(2 * time.Second)
			page := httptest.NewRecorder()
			s.metricsHandler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
			if want := `quorumwise_gateway_members{endpoint="a.test:2379",state="healthy"} 1`; !strings.Contains(page.Body.String(), want) {
				s.Errorf("/metrics lacks %s, and /health says:\n%s", want, s.healthPage())
			}
			for line := range strings.Lines(page.Body.String()) {
				if strings.Contains(line, ".test.:") {
					s.Errorf("a label has the final dot: %s", line)
				}
			}
		})
	}
}
