package incident

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// EndpointSeries deletes the series of an endpoint when nothing in the process uses that endpoint any more. Otherwise each
// new address of a pod would add series for good. It is safe for concurrent use.
type EndpointSeries struct {
	vectors []*prometheus.MetricVec

	mu    sync.Mutex     // It guards users, and keeps a deletion from overtaking the next Hold.
	users map[string]int // By the value of the label.
}

// NewEndpointSeries takes vectors that have the label "endpoint".
func NewEndpointSeries(vectors ...*prometheus.MetricVec) *EndpointSeries {
	return &EndpointSeries{vectors: vectors, users: make(map[string]int)}
}

// Hold adds a user of an endpoint, who may change its series until the matching [EndpointSeries.Release].
func (s *EndpointSeries) Hold(endpoint string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users[endpoint]++
}

// Release removes a user of an endpoint. The series end with the last one.
func (s *EndpointSeries) Release(endpoint string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users[endpoint]--
	if s.users[endpoint] > 0 {
		return
	}
	delete(s.users, endpoint)
	for _, vector := range s.vectors {
		vector.DeletePartialMatch(prometheus.Labels{"endpoint": endpoint})
	}
}
