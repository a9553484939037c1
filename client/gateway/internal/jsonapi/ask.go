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
	// firstPatience is how long a member has for its answer before the next one is asked too. It doubles each time.
	firstPatience = 100 * time.Millisecond
	// extraAttempts follow when all endpoints have been tried and some are silent. Through a load balancer, another
	// connection leads to another member.
	extraAttempts = 4
	// maxAnswerBytes is far more than the headers and the error that etcd sends.
	maxAnswerBytes = 64 << 10
)

// memberAsker finds out whether etcd admits JSON for a site. It sends a request whose body is not JSON, which passes
// all of etcd's checks and fails in the generated handler. That needs no quorum and no login, and etcd logs nothing.
// The form of the error also tells the dialect.
type memberAsker struct {
	members func() []string
	dial    func(ctx context.Context, endpoint string) (net.Conn, error)
	hasGRPC func(context.Context) bool
}

type answer struct {
	access *access
	err    error
}

// ask returns the first answer of any member, or why there is none.
func (a memberAsker) ask(ctx context.Context, s site) (*access, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members := a.members()
	if len(members) == 0 {
		return nil, errors.New("no member is known yet")
	}
	answers := make(chan answer, len(members)+extraAttempts)
	var failures []error
	for asked, isLate := 0, false; ; {
		if asked < len(members) || isLate && asked < cap(answers) {
			endpoint := members[asked%len(members)]
			asking.Go(func() {
				access, err := a.askMember(ctx, endpoint, s)
				answers <- answer{access, err}
			})
			asked++
		} else if len(failures) == asked {
			return nil, mostHopeful(failures)
		}
		select {
		case <-time.After(firstPatience << min(asked-1, extraAttempts)):
			isLate = true
		case next := <-answers:
			if next.err == nil {
				next.access.isAdmitted = next.access.isAdmitted && a.hasGRPC(ctx)
				return next.access, nil
			}
			failures, isLate = append(failures, next.err), false
		}
	}
}

// mostHopeful returns [errNoHTTP] only if that is the failure of every member.
func mostHopeful(failures []error) error {
	return failures[max(slices.IndexFunc(failures, func(err error) bool { return !errors.Is(err, errNoHTTP) }), 0)]
}

func (a memberAsker) askMember(ctx context.Context, endpoint string, s site) (*access, error) {
	conn, err := a.dial(ctx, endpoint)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", endpoint, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	response, body, err := roundTrip(conn, newQuestion(s))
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

func newQuestion(s site) *http.Request {
	const notJSON = "?"
	question := &http.Request{
		Method: http.MethodPost, URL: &url.URL{Path: "/v3/kv/range"}, Host: s.host, Header: http.Header{}, Close: true,
		Body: io.NopCloser(strings.NewReader(notJSON)), ContentLength: int64(len(notJSON)),
	}
	if s.origin != "" {
		question.Header.Set("Origin", s.origin)
	}
	return question
}

func roundTrip(conn net.Conn, request *http.Request) (_ *http.Response, body []byte, err error) {
	if err := request.Write(conn); err != nil {
		return nil, nil, err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxAnswerBytes)), request)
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
