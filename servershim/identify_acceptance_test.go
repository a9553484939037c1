//go:build acceptance

package servershim

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

// This test needs real time: the scraper dials a socket, and has identifyTimeout for its answer.

func TestOnlyItsOwnMetricsIdentifyAMember(t *testing.T) {
	learner := func(id int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, "# TYPE etcd_disk_wal_fsync_duration_seconds histogram\netcd_disk_wal_fsync_duration_seconds_count 1")
			fmt.Fprintf(w, "etcd_server_id{server_id=\"%x\"} 1\n# TYPE etcd_server_is_learner gauge\netcd_server_is_learner 1\n", id)
		}
	}
	members := fakemember.New("10.0.0.1:2379")
	defer members.Close()
	conn, err := grpc.NewClient("passthrough:///10.0.0.1:2379", grpc.WithContextDialer(members.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for name, tt := range map[string]struct {
		metrics http.HandlerFunc
		learner bool
	}{
		"its own":   {learner(1), true},
		"another's": {learner(2), false},
		"missing":   {http.NotFound, false},
		"hanging":   {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, false},
	} {
		server := httptest.NewServer(tt.metrics)
		defer server.Close()
		address, err := endpoint.Parse(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		r := &remote{conn: conn, Scraper: etcdmetrics.NewScraper(address, nil)}
		if got, err := New(r, healthsvc.NewServer(), Options{}).readOwnMetrics(t.Context(), r); err != nil || got.Learner != tt.learner {
			t.Errorf("%s metrics: got %+v, %v", name, got, err)
		}
	}
}
