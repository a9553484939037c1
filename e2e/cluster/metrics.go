package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// Metrics returns etcd's /metrics page. It bypasses all network faults.
func (m *Member) Metrics(ctx context.Context) ([]byte, error) {
	url := m.cluster.URL(m.listen)
	if simulated(m.network) != nil {
		url = "http://" + joinPort(hostOf(m.listen), virtual.MetricsPort)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: m.cluster.tls, DisableKeepAlives: true, DisableCompression: true}
	transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return dialerOutside(m.network)(ctx, address)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("metrics of %s: %w", m.Name, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("metrics of %s: %s", m.Name, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// Metric sums the series of one of etcd's metrics that have all the given labels, each written like
// `grpc_method="Range"`. An unknown name is an error.
func (m *Member) Metric(ctx context.Context, name string, labels ...string) (float64, error) {
	page, err := m.Metrics(ctx)
	if err != nil {
		return 0, err
	}
	sum, found := 0.0, false
	for line := range strings.SplitSeq(string(page), "\n") {
		if !strings.HasPrefix(line, name+" ") && !strings.HasPrefix(line, name+"{") {
			continue
		}
		found = true
		if slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(line, label) }) {
			continue
		}
		value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
		if err != nil {
			return 0, fmt.Errorf("metric %s of %s: %w", name, m.Name, err)
		}
		sum += value
	}
	if !found {
		return 0, fmt.Errorf("%s has no metric %s", m.Name, name)
	}
	return sum, nil
}
