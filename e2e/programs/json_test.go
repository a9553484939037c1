//go:build acceptance && linux

package programs

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// jsonRequest is a request to etcd's JSON API.
type jsonRequest struct {
	name, path, body string
	failoverLimit    time.Duration
}

var jsonPut = jsonRequest{"Put", "/v3/kv/put", `{"key": "YQ=="}`, fastFailover}

// The gateway sends the first two to the leader. Reads of a range go to all members in turn.
var jsonRequests = []jsonRequest{
	jsonPut,
	{"Range of one key", "/v3/kv/range", `{"key": "YQ=="}`, fastFailover},
	{"Range of a prefix", "/v3/kv/range", `{"key": "YQ==", "range_end": "Yg=="}`, slowFailover},
}

// jsonCall sends a request on a connection of its own.
type jsonCall struct {
	side, endpoint string
	jsonRequest
	client *http.Client

	err  error
	took time.Duration
}

func (c *jsonCall) send(s *stage) {
	began := time.Now()
	_, c.err = requestWith(s.Context(), c.client, http.MethodPost, c.endpoint+c.path, c.body)
	c.took = time.Since(began)
}

// awaitFastPut makes the gateway's latest write a fast one. While other tests start their clusters, the leader can seem more
// than 20 ms away. The gateway then skips the quorum check before a write, which the guarantee allows to fail with the leader.
func (s *stage) awaitFastPut() {
	const fast = 20 * time.Millisecond
	put := jsonCall{endpoint: "http://" + s.gateway.address, jsonRequest: jsonPut, client: &http.Client{Transport: &http.Transport{}}}
	defer put.client.CloseIdleConnections()
	s.await("a Put takes under "+fast.String(), func() bool {
		put.send(s)
		return put.err == nil && put.took < fast
	})
}

// The requests are sent before the gateway can know of the cut, on connections that are already open.
func TestJSONCallsSucceedJustAfterACut(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			s := newStage(t, cluster.Config{})
			s.gateway.start()
			target := s.leader()
			if role == "follower" {
				target = s.others(target)[0]
			}

			var calls []*jsonCall
			for _, req := range jsonRequests {
				add := func(side, endpoint string) {
					c := &jsonCall{side: side, endpoint: endpoint, jsonRequest: req, client: &http.Client{Transport: &http.Transport{}}}
					t.Cleanup(c.client.CloseIdleConnections)
					c.send(s)
					must(t, c.err)
					calls = append(calls, c)
				}
				add("direct", target.Endpoint())
				// If the members take turns, one of these goes to the target.
				for range s.cluster.Members() {
					add("gateway", "http://"+s.gateway.address)
				}
			}
			s.awaitFastPut()
			time.Sleep(time.Second) // No member is ejected just after an election.

			s.inject(fault.Cut, target)
			var all sync.WaitGroup
			for _, c := range calls {
				all.Go(func() { c.send(s) })
			}
			all.Wait()
			for _, c := range calls {
				result := "status 200"
				if c.err != nil {
					result = c.err.Error()
				}
				t.Logf("%-8s %s after %.2f s: %s", c.side+":", c.name, c.took.Seconds(), result)
				switch {
				case c.side == "direct" && c.err == nil:
					t.Error("the member has answered, so the cut has missed it")
				case c.side == "gateway" && c.err != nil:
					t.Error("want status 200")
				case c.side == "gateway" && role == "follower" && c.took >= c.failoverLimit:
					t.Errorf("want under %v", c.failoverLimit)
				}
			}
		})
	}
}
