package etcdmetrics

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const (
	// Any client can add labels of any length to etcd's page. So only what we keep of it is limited, and the caller's
	// deadline limits the rest. The lines that we want have about 100 bytes each, and 2 KiB in all.
	maxLineSize   = 4 << 10
	maxWantedSize = 1 << 20

	dialTimeout = 20 * time.Second
)

// The simulation in e2e replaces this variable by name, to scrape without a socket.
var dialContext = (*net.Dialer).DialContext

// Scraper is a [Source] that reads a member's /metrics over HTTP. It uses no proxy and follows no redirect.
type Scraper struct {
	base      string
	transport *http.Transport
}

// NewScraper returns a scraper for the server at e. It calls tlsConfig for each connection, so
// that certificates can be renewed. A nil tlsConfig means plain text.
func NewScraper(e endpoint.Endpoint, tlsConfig func() (*tls.Config, error)) *Scraper {
	base := url.URL{Scheme: "http", Host: e.Address()}
	if e.IsSocket() {
		base.Host = "localhost"
	}
	if tlsConfig != nil {
		base.Scheme = "https"
	}
	network, address := endpoint.Network(e.Address())
	dialer := &net.Dialer{Timeout: dialTimeout}
	return &Scraper{base: base.String(), transport: &http.Transport{
		DisableCompression: true, // The member is close by, and its CPU is worth more than the bytes.
		MaxConnsPerHost:    2,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialContext(dialer, ctx, network, address)
		},
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			cfg, err := tlsConfig()
			if err != nil {
				return nil, err
			}
			cfg.ServerName = cmp.Or(cfg.ServerName, base.Hostname())
			return (&tls.Dialer{NetDialer: dialer, Config: cfg}).DialContext(ctx, network, address)
		},
	}}
}

// Close closes the scraper's connections.
func (s *Scraper) Close() { s.transport.CloseIdleConnections() }

// ReadMetrics implements [Source].
func (s *Scraper) ReadMetrics(ctx context.Context) (Reading, error) {
	resp, err := s.request(ctx, http.MethodGet, "/metrics")
	if err != nil {
		return Reading{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return Reading{}, fmt.Errorf("%s/metrics: %s", s.base, resp.Status)
	}
	reading, err := parse(resp.Body)
	if err != nil {
		return Reading{}, fmt.Errorf("%s/metrics: %w", s.base, err)
	}
	return reading, nil
}

// Ping waits for the member's "not found" for the root path, which involves no disk and no lock.
func (s *Scraper) Ping(ctx context.Context) {
	if resp, err := s.request(ctx, http.MethodHead, "/"); err == nil {
		resp.Body.Close()
	}
}

func (s *Scraper) request(ctx context.Context, method, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, s.base+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", req.URL, err)
	}
	return resp, nil
}

// parse reads the text format. To save CPU, only the few lines that matter reach the parser.
func parse(page io.Reader) (Reading, error) {
	wanted, err := wantedLines(page)
	if err != nil {
		return Reading{}, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(wanted)
	if err != nil {
		return Reading{}, err
	}
	return Extract(slices.Collect(maps.Values(families)))
}

// wantedLines returns the lines of the metrics that we use. It skips a line above maxLineSize without holding it in memory.
func wantedLines(page io.Reader) (*bytes.Buffer, error) {
	var wanted bytes.Buffer
	lines := bufio.NewReaderSize(page, maxLineSize)
	beginsLine := true
	for wanted.Len() <= maxWantedSize {
		part, continues, err := lines.ReadLine()
		if err == io.EOF {
			return &wanted, nil
		}
		if err != nil {
			return nil, err
		}
		if beginsLine && !continues && isWanted(part) {
			wanted.Write(part)
			wanted.WriteByte('\n')
		}
		beginsLine = !continues
	}
	return nil, errors.New("the metrics of the disk and the member are too large to be etcd's")
}

func isWanted(line []byte) bool {
	line = bytes.TrimPrefix(line, []byte("# TYPE "))
	return slices.ContainsFunc([]string{fsyncMetric, learnerMetric, idMetric, versionMetric}, func(name string) bool {
		return bytes.HasPrefix(line, []byte(name))
	})
}
