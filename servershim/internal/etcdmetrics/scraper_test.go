package etcdmetrics

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const page = `# TYPE etcd_disk_wal_fsync_duration_seconds histogram
etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 1.5e+06
etcd_disk_wal_fsync_duration_seconds_sum 2.5
etcd_disk_wal_fsync_duration_seconds_count 1.5e+06
# TYPE etcd_server_id gauge
etcd_server_id{server_id="ab"} 1
# TYPE etcd_server_is_learner gauge
etcd_server_is_learner 1
# TYPE etcd_server_version gauge
etcd_server_version{server_version="3.7.4"} 1
go_goroutines 7
`

// lineWithLabel is what a client can add to etcd's page, with the header client-api-version.
func lineWithLabel(size int) string {
	return `etcd_server_client_requests_total{client_api_version="` + strings.Repeat("v", size) + "\"} 1\n"
}

func TestScrape(t *testing.T) {
	for _, tt := range []struct {
		status        int
		body, problem string
	}{
		{http.StatusOK, page, ""},
		{http.StatusOK, strings.ReplaceAll(page, "\n", "\r\n"), ""},
		{http.StatusOK, "<html>", "lack " + fsyncMetric},
		{http.StatusOK, strings.TrimSuffix(page, "\ngo_goroutines 7\n"), ""},
		{http.StatusOK, lineWithLabel(70<<10) + page, ""},
		{http.StatusOK, lineWithLabel(20<<20) + page, ""},
		{http.StatusOK, strings.Repeat(lineWithLabel(1<<10), 20<<10) + page, ""},
		{http.StatusOK, strings.Repeat("x", maxLineSize) + learnerMetric + " is no line of its own\n" + page, ""},
		{http.StatusOK, strings.Repeat(learnerMetric+" 1\n", 1<<20) + page, "too large"},
		{http.StatusNotFound, page, "404"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(tt.status)
			io.WriteString(w, tt.body)
		}))
		defer server.Close()
		address, err := endpoint.Parse(server.URL + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		got, err := NewScraper(address, nil).ReadMetrics(t.Context())
		want := Reading{Member: 0xab, Learner: true, Version: "3.7.4", Fsyncs: 1_500_000, FsyncTime: 2500 * time.Millisecond}
		if tt.problem == "" && got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
		if tt.problem != "" && (err == nil || !strings.Contains(err.Error(), tt.problem)) {
			t.Errorf("got %v, want %q", err, tt.problem)
		}
	}
}
