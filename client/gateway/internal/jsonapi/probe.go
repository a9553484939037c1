package jsonapi

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// hedgeDelay is how long a member has for its response before the next one is probed too. It doubles each time.
	hedgeDelay = 100 * time.Millisecond
	// extraAttempts follow when all endpoints have been tried and some are silent. Through a load balancer, another
	// connection leads to another member.
	extraAttempts = 4
	// maxResponseBytes is far more than the headers and the error that etcd sends.
	maxResponseBytes = 64 << 10
)

// accessProber finds out whether etcd admits JSON for a site. It sends a request whose body is not JSON, which passes
// all of etcd's checks and fails in the generated handler. That needs no quorum and no login, and etcd logs nothing.
// The form of the error also tells the dialect.
//
// Only that handler's error admits JSON, and its response also gives the CORS headers. See [accessOf].
type accessProber struct {
	members func() []string
	dial    func(ctx context.Context, endpoint string) (net.Conn, error)
	hasGRPC func(context.Context) bool
}

// probeResult is what one member has responded, or why it has not.
type probeResult struct {
	access *access
	err    error
}

// probe finds out whether etcd admits JSON for a site, see [accessProber]. Only then are the site's requests translated. It
// asks the next member after a failure or after hedgeDelay, and returns the first response of any, or why there is none.
// [accessCache] keeps the result, and probes again after refreshAfter.
func (p accessProber) probe(ctx context.Context, s site) (*access, error) {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members := p.members()
	if len(members) == 0 {
		return nil, errors.New("no member is known yet")
	}
	results := make(chan probeResult, len(members)+extraAttempts)
	var failures []error
	for started, isLate := 0, false; ; {
		if started < len(members) || isLate && started < cap(results) {
			endpoint := members[started%len(members)]
			attempts.Go(func() {
				access, err := p.probeMember(ctx, endpoint, s)
				results <- probeResult{access, err}
			})
			started++
		} else if len(failures) == started {
			return nil, preferTransient(failures)
		}
		select {
		case <-time.After(hedgeDelay << min(started-1, extraAttempts)):
			isLate = true
		case next := <-results:
			if next.err == nil {
				next.access.isAdmitted = next.access.isAdmitted && p.hasGRPC(ctx)
				return next.access, nil
			}
			failures, isLate = append(failures, next.err), false
		}
	}
}

// preferTransient returns one of the failures. That is [errNoHTTP], which ends the wait of a request, only if all are.
func preferTransient(failures []error) error {
	return failures[max(slices.IndexFunc(failures, func(err error) bool { return !errors.Is(err, errNoHTTP) }), 0)]
}

func (p accessProber) probeMember(ctx context.Context, endpoint string, s site) (*access, error) {
	conn, err := p.dial(ctx, endpoint)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", endpoint, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	response, body, err := roundTrip(conn, newProbeRequest(s))
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, fmt.Errorf("%s: %w", endpoint, ctx.Err())
	case err != nil:
		return nil, fmt.Errorf("%s: %w: %w", endpoint, errNoHTTP, err)
	case response.StatusCode >= http.StatusInternalServerError: // A proxy cannot reach the member.
		return nil, fmt.Errorf("%s: %s", endpoint, response.Status)
	}
	_, hasTLS := conn.(*tls.Conn)
	return accessOf(response, body, hasTLS), nil
}

func newProbeRequest(s site) *http.Request {
	const notJSON = "?"
	request := &http.Request{
		Method: http.MethodPost, URL: &url.URL{Path: "/v3/kv/range"}, Host: s.host, Header: http.Header{}, Close: true,
		Body: io.NopCloser(strings.NewReader(notJSON)), ContentLength: int64(len(notJSON)),
	}
	if s.origin != "" {
		request.Header.Set("Origin", s.origin)
	}
	return request
}

func roundTrip(conn net.Conn, request *http.Request) (_ *http.Response, body []byte, err error) {
	if err := request.Write(conn); err != nil {
		return nil, nil, err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponseBytes)), request)
	if err != nil {
		return nil, nil, err
	}
	body, err = io.ReadAll(response.Body)
	return response, body, err
}

// accessOf takes anything but the expected error for a refusal.
func accessOf(response *http.Response, body []byte, hasTLS bool) *access {
	d, isEtcds := dialectOf(body)
	if !isEtcds || response.StatusCode != http.StatusBadRequest {
		return &access{}
	}
	cors := http.Header{}
	for name, values := range response.Header {
		if strings.HasPrefix(name, "Access-Control-") {
			cors[name] = values
		}
	}
	return &access{isAdmitted: true, hasTLS: hasTLS, dialect: d, cors: cors}
}
