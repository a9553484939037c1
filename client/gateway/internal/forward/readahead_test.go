package forward

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// slowChannel has streams that never respond, and that take one request for each value received from taken.
type slowChannel struct {
	grpc.ClientConnInterface
	taken chan struct{}
}

func (c slowChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return slowStream{ctx: ctx, taken: c.taken}, nil
}

type slowStream struct {
	grpc.ClientStream
	ctx   context.Context
	taken chan struct{}
}

func (s slowStream) SendMsg(message) error {
	select {
	case s.taken <- struct{}{}:
	case <-s.ctx.Done():
	}
	return s.ctx.Err()
}

func (s slowStream) RecvMsg(message) error {
	<-s.ctx.Done()
	return s.ctx.Err()
}

func (slowStream) Header() (metadata.MD, error) { return nil, nil }
func (slowStream) Trailer() metadata.MD         { return nil }
func (slowStream) CloseSend() error             { return nil }

func TestRequestsOverHTTPAreReadOnlyAsFastAsTheyAreForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, messages = 1 << 16, 50
		channel := slowChannel{taken: make(chan struct{})}
		server := NewServer(Config{Channel: channel, MaxRequestBytes: size})
		defer server.Stop()
		largest := slices.Concat([]byte{0, 0, 1, 0, 0}, make([]byte, size))
		body := bytes.NewReader(bytes.Repeat(largest, messages))
		client := &connection{Addr: fakemember.Listen().Addr(), open: t.Context()}
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), http.LocalAddrContextKey, client))
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/service/Stream", body)
		r.ProtoMajor = 2
		r.Header.Set("Content-Type", "application/grpc")
		var handler sync.WaitGroup
		handler.Go(func() { server.ServeHTTP(httptest.NewRecorder(), r) })
		defer handler.Wait()
		defer cancel()

		for forwarded := range messages / 2 {
			synctest.Wait()
			if read := (int(body.Size()) - body.Len()) / len(largest); read > forwarded+2 {
				t.Fatalf("%d messages were read while %d were forwarded", read, forwarded)
			}
			<-channel.taken
		}
	})
}
