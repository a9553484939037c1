package gateway

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quorumwise/quorumwise/picker"
)

func TestEmbeddingProgramMayRegisterTheClientsMetrics(t *testing.T) {
	handler := newGateway(Config{GRPC: &GRPCConfig{}}, nil).metricsHandler()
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
