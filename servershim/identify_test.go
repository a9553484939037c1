package servershim

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

// slowlyIdentified is a member whose metrics take the whole of identifyTimeout.
type slowlyIdentified struct{ fakeMember }

func (*slowlyIdentified) identify(context.Context) (etcdmetrics.Reading, error) {
	time.Sleep(identifyTimeout)
	return etcdmetrics.Reading{}, nil
}

func TestSlowMetricsDoNotMakeAMemberDistant(t *testing.T) {
	f := &slowlyIdentified{fakeMember{delay: time.Millisecond}}
	watch(t, f, func(_ *Shim, after func(time.Duration) healthsvc.State) {
		if s := after(identifyTimeout + f.delay); !s.Quorum || s.RoundTrip != f.delay || f.checks.Load() != 1 {
			t.Errorf("after %d checks: %+v", f.checks.Load(), s)
		}
		f.silent.Store(true)
		if after(leastWindow).Quorum {
			t.Errorf("the loss is not reported in %v", leastWindow)
		}
	})
}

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
		if got, err := r.identify(t.Context()); err != nil || got.Learner != tt.learner {
			t.Errorf("%s metrics: got %+v, %v", name, got, err)
		}
	}
}
