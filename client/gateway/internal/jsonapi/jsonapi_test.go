package jsonapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// These tests are about timing, and run in a bubble. The forms of the responses are compared with those of real members
// in e2e/acceptance.

const (
	testMaxRequestBytes = 100 << 10
	// passedOn is the status of the requests that the handler leaves to a member.
	passedOn = http.StatusTeapot
)

// conduct is what a member does with the handler's probe.
type conduct int

const (
	admits conduct = iota
	refuses
	freezes
	hangsUp
	isDown
)

// stage is a handler in front of the members a and b, behind a server of HTTP/1.1 and HTTP/2.
type stage struct {
	*testing.T
	listener *fakemember.Listener
	conducts sync.Map // By member. The default is to admit.
	probes   atomic.Int32
	calls    atomic.Int32
	failure  atomic.Pointer[status.Status] // That of each unary call. By default, they succeed.
}

func onStage(t *testing.T, test func(*stage)) {
	synctest.Test(t, func(t *testing.T) {
		s := &stage{T: t, listener: fakemember.Listen()}
		handler := New(Config{
			Channel: s, MaxRequestBytes: testMaxRequestBytes, Members: func() []string { return []string{"a", "b"} }, Dial: s.dial,
			HasGRPC:  func(context.Context) bool { return true },
			ToMember: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(passedOn) }),
		})
		defer handler.Close()
		server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
		server.Protocols.SetHTTP1(true)
		server.Protocols.SetUnencryptedHTTP2(true)
		go server.Serve(s.listener)
		defer time.Sleep(time.Second) // The server lingers on a connection whose request it has not read.
		defer server.Close()
		test(s)
	})
}

func (s *stage) set(a, b conduct) {
	s.conducts.Store("a", a)
	s.conducts.Store("b", b)
}

func (s *stage) dial(_ context.Context, member string) (net.Conn, error) {
	s.probes.Add(1)
	stored, _ := s.conducts.LoadOrStore(member, admits)
	if stored == isDown {
		return nil, net.ErrClosed
	}
	ours, theirs := net.Pipe()
	go func() {
		defer theirs.Close()
		probe, err := http.ReadRequest(bufio.NewReader(theirs))
		if err != nil {
			return
		}
		io.Copy(io.Discard, probe.Body)
		switch stored {
		case admits:
			io.WriteString(theirs, "HTTP/1.1 400 Bad Request\r\n\r\n"+`{"code":3,"message":"not JSON"}`)
		case refuses:
			io.WriteString(theirs, "HTTP/1.1 404 Not Found\r\n\r\n404 page not found")
		case freezes:
			io.Copy(io.Discard, theirs)
		}
	}()
	return ours, nil
}

// Invoke counts a call.
func (s *stage) Invoke(context.Context, string, message, message, ...grpc.CallOption) error {
	s.calls.Add(1)
	return s.failure.Load().Err()
}

// NewStream returns a watch stream that confirms each request.
func (s *stage) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return confirmingStream{ctx: ctx, requests: make(chan struct{}, 10)}, nil
}

type confirmingStream struct {
	grpc.ClientStream
	ctx      context.Context
	requests chan struct{}
}

func (c confirmingStream) SendMsg(message) error {
	c.requests <- struct{}{}
	return nil
}

func (c confirmingStream) RecvMsg(m message) error {
	select {
	case <-c.requests:
		m.(*pb.WatchResponse).Created = true
		return nil
	case <-c.ctx.Done():
		return status.FromContextError(c.ctx.Err()).Err()
	}
}

// version is that of HTTP.
type version int

// duplexConn is for an open stream, which the server can refuse and close while the client still sends. net/http then
// reports the response or the failed write, whichever it sees first. So this connection hides that failure.
type duplexConn struct{ net.Conn }

// Write implements net.Conn.
func (c duplexConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err == io.ErrClosedPipe {
		return len(p), nil
	}
	return n, err
}

// send makes a request on a new connection. A body of unknown length is sent as a stream.
func (s *stage) send(v version, host, path string, body io.Reader) *http.Response {
	s.Helper()
	transport := &http.Transport{Protocols: new(http.Protocols), DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := s.listener.DialContext(ctx)
		if err == nil && path == "/v3/watch" {
			conn = duplexConn{conn}
		}
		return conn, err
	}}
	transport.Protocols.SetHTTP1(v == 1)
	transport.Protocols.SetUnencryptedHTTP2(v == 2)
	response, err := (&http.Client{Transport: transport}).Post("http://"+host+path, contentType, body)
	if err != nil {
		s.Fatalf("HTTP/%d: %v", v, err)
	}
	s.Cleanup(func() { response.Body.Close() })
	return response
}

// expect makes a request, and checks the response and how long it has taken.
func (s *stage) expect(what string, v version, path string, body io.Reader, wantStatus int, wantText string, takes time.Duration) {
	s.Helper()
	began := time.Now()
	response := s.send(v, "localhost", path, body)
	text, err := io.ReadAll(response.Body)
	if got := time.Since(began); err != nil || response.StatusCode != wantStatus || !strings.Contains(string(text), wantText) || got != takes {
		s.Errorf("%s, HTTP/%d: got %d %q (%v) after %v, want %d %q after %v", what, v, response.StatusCode, text, err, got, wantStatus, wantText, takes)
	}
}

func (s *stage) expectPut(what string, wantStatus int, takes time.Duration) {
	s.Helper()
	s.expect(what, 1, "/v3/kv/put", strings.NewReader("{}"), wantStatus, "", takes)
}

// inPieces returns a body that sends each piece after a pause, and then ends if the last piece is empty, or else stalls.
func (s *stage) inPieces(pause time.Duration, pieces ...string) io.Reader {
	body, sending := io.Pipe()
	var writer sync.WaitGroup
	s.Cleanup(func() {
		sending.Close()
		writer.Wait()
	})
	writer.Go(func() {
		for i, piece := range pieces {
			if piece == "" {
				sending.Close()
			}
			if _, err := io.WriteString(sending, piece); err == nil && i < len(pieces)-1 {
				time.Sleep(pause)
			}
		}
	})
	return body
}

func TestBadRequestGetsAQuickErrorAndMakesNoCall(t *testing.T) {
	large := `{"key":"` + strings.Repeat("A", maxMessageBytes(testMaxRequestBytes)+64<<10) + `"}`
	for _, v := range []version{1, 2} {
		onStage(t, func(s *stage) {
			for _, path := range []string{"/v3/kv/put", "/v3/watch"} {
				s.expect("too large", v, path, strings.NewReader(large), http.StatusTooManyRequests, "--max-request-bytes", 0)
				s.expect("too large, in chunks", v, path, s.inPieces(0, large), http.StatusTooManyRequests, "--max-request-bytes", 0)
				s.expect("stalled", v, path, s.inPieces(0, `{"key":`), http.StatusGatewayTimeout, "not executed", paceTimeout)
				s.expect("trickling", v, path, s.inPieces(3*time.Second, strings.Split(`{"key":"YQ=="}`, "")...), http.StatusGatewayTimeout, "not executed", paceTimeout)
			}
			s.expect("malformed", v, "/v3/kv/put", strings.NewReader("x"), passedOn, "", 0)
			s.expect("a malformed watch", v, "/v3/watch", strings.NewReader("x"), http.StatusBadRequest, "invalid character", 0)
			s.expect("a malformed open watch", v, "/v3/watch", s.inPieces(0, "x"), http.StatusBadRequest, "invalid character", 0)
			if n := s.calls.Load(); n != 0 {
				s.Errorf("%d calls were made", n)
			}
		})
	}
}

// After most errors, nobody knows whether a write was applied. A member that is given the request could apply it again.
func TestFailedWriteIsGivenToAMemberOnlyIfItHadNoEffect(t *testing.T) {
	onStage(t, func(s *stage) {
		for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
			s.failure.Store(status.New(code, "the call has failed"))
			isGiven := s.send(1, "localhost", "/v3/kv/put", strings.NewReader("{}")).StatusCode == passedOn
			if want := code == codes.Unimplemented; isGiven != want {
				s.Errorf("after %v, a member is given the write: %t, want %t", code, isGiven, want)
			}
		}
	})
}

func TestLargeRequestMayTakeLongOnASlowLink(t *testing.T) {
	for _, v := range []version{1, 2} {
		onStage(t, func(s *stage) {
			piece := strings.Repeat("A", 2*paceBytes)
			s.expect("a steady upload", v, "/v3/kv/put", s.inPieces(9*time.Second, `{"key":"`+piece, piece, piece, piece+`"}`, ""), http.StatusOK, "", 36*time.Second)
		})
	}
}

func TestOpenStreamMayPauseOnlyBetweenItsMessages(t *testing.T) {
	const create, created = `{"create_request":{}}`, `{"result":{"created":true}}` + "\n"
	for _, v := range []version{1, 2} {
		onStage(t, func(s *stage) {
			body := s.inPieces(time.Hour, create+"\n", create, `{"create_`)
			s.expect("two messages and a part", v, "/v3/watch", body, http.StatusOK, created+created+`{"error":{"code":4,`, 2*time.Hour+paceTimeout)
		})
	}
}

func TestSlowRequestsDelayNoOther(t *testing.T) {
	onStage(t, func(s *stage) {
		var slow sync.WaitGroup
		for range 200 {
			slow.Go(func() {
				s.expect("stalled", 1, "/v3/kv/put", s.inPieces(0, "{"), http.StatusGatewayTimeout, "", paceTimeout)
			})
		}
		time.Sleep(time.Second)
		s.expectPut("beside them", http.StatusOK, 0)
		slow.Wait()
	})
}

func TestBusyClientNeverWaitsForAProbe(t *testing.T) {
	onStage(t, func(s *stage) {
		s.expectPut("the first request", http.StatusOK, 0)
		for _, c := range []conduct{admits, freezes, isDown, hangsUp} {
			s.set(c, c)
			before := s.probes.Load()
			for range 300 {
				time.Sleep(time.Second)
				s.expectPut(fmt.Sprint("with conduct ", c), http.StatusOK, 0)
			}
			if n := s.probes.Load() - before; n < 15 || n > 120 {
				s.Errorf("the members were probed %d times in five minutes", n)
			}
		}
	})
}

func TestAccessFollowsTheMembers(t *testing.T) {
	onStage(t, func(s *stage) {
		s.set(freezes, admits)
		s.expectPut("the first member is frozen", http.StatusOK, hedgeDelay)
		s.set(refuses, refuses)
		time.Sleep(refreshAfter + time.Second)
		s.expectPut("the request that causes the next probe", http.StatusOK, 0)
		synctest.Wait()
		s.expectPut("the one after it", passedOn, 0)
		s.set(admits, admits)
		time.Sleep(maxAge + time.Second)
		s.expectPut("an old result is not used", http.StatusOK, 0)
		s.set(hangsUp, hangsUp)
		time.Sleep(maxAge + time.Second)
		s.expectPut("the members refuse new connections, as when the gateway's certificate has expired", http.StatusOK, 0)
	})
}

func TestFirstRequestFailsAtOnceIfNoMemberServesHTTP(t *testing.T) {
	onStage(t, func(s *stage) {
		s.set(hangsUp, hangsUp)
		s.expect("the first request", 1, "/v3/kv/put", nil, http.StatusServiceUnavailable, "does not serve HTTP", 0)
	})
}

func TestSilentEndpointIsProbedAgain(t *testing.T) {
	onStage(t, func(s *stage) {
		s.set(freezes, freezes)
		time.AfterFunc(2*hedgeDelay, func() { s.set(admits, freezes) }) // A load balancer comes to a working member.
		s.expectPut("the third connection is answered", http.StatusOK, 3*hedgeDelay)
		s.set(freezes, freezes)
		time.Sleep(maxAge + time.Second)
		s.expectPut("the old result is used if there is no other", http.StatusOK, probeTimeout)
	})
}

func TestFirstRequestWaitsForAMember(t *testing.T) {
	onStage(t, func(s *stage) {
		s.set(isDown, isDown)
		time.AfterFunc(950*time.Millisecond, func() { s.set(isDown, admits) })
		s.expectPut("a member starts", http.StatusOK, time.Second)
	})
}

func TestManyHostsTakeLimitedMemory(t *testing.T) {
	cache := newAccessCache(func(context.Context, site) (*access, error) { return &access{}, nil })
	defer cache.close()
	for i := range 3 * maxSites {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, fmt.Sprintf("http://host%d/", i), nil)
		if _, err := cache.of(request); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(cache.entries); n != maxSites {
		t.Errorf("%d results are kept, want %d", n, maxSites)
	}
}
