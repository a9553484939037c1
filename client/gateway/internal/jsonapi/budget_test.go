package jsonapi

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
)

// costlyChannel claims a size for each response to a range or watch, and takes a second to decode it. Others are small.
type costlyChannel struct {
	size    int
	err     error        // That of decoding.
	started atomic.Int32 // Large responses whose translation has begun.
}

func (c *costlyChannel) onStage(t *testing.T, test func(*stage)) {
	onStageWith(t, func(*stage) grpc.ClientConnInterface { return c }, func(s *stage) {
		defer time.Sleep(time.Minute) // The queue empties.
		test(s)
	})
}

func (c *costlyChannel) Invoke(_ context.Context, _ string, _, response message, opts ...grpc.CallOption) error {
	wait := opts[0].(forward.BeforeDecode).Wait
	kv := &mvccpb.KeyValue{Value: make([]byte, 16<<10)} // It exceeds the buffers of net/http.
	switch r := response.(type) {
	case *pb.RangeResponse:
		r.Kvs = []*mvccpb.KeyValue{kv}
	case *pb.WatchResponse:
		r.Events = []*mvccpb.Event{{Kv: kv}}
	default:
		return wait(100, nil)
	}
	if err := wait(c.size, nil); err != nil {
		return err
	}
	c.started.Add(1)
	time.Sleep(time.Second)
	return c.err
}

func (c *costlyChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return &oneResponse{receive: func(m message) error { return c.Invoke(ctx, method, nil, m, opts...) }}, nil
}

type oneResponse struct {
	grpc.ClientStream
	receive func(message) error
	isSpent bool
}

func (*oneResponse) SendMsg(message) error { return nil }
func (*oneResponse) CloseSend() error      { return nil }

func (s *oneResponse) RecvMsg(m message) error {
	if s.isSpent {
		return io.EOF
	}
	s.isSpent = true
	return s.receive(m)
}

// askWithoutReading adds clients that ask for a range or a watch in turn.
func (s *stage) askWithoutReading(clients int) (conns []net.Conn) {
	for i := range clients {
		conn, err := s.listener.DialContext(s.Context())
		if err != nil {
			s.Fatal(err)
		}
		fmt.Fprintf(conn, "POST /v3/%s HTTP/1.1\r\nHost: gateway\r\nContent-Length: 2\r\n\r\n{}", []string{"kv/range", "watch"}[i%2])
		synctest.Wait()
		conns = append(conns, conn)
	}
	return conns
}

func TestOnlyLargeResponsesWaitForTheBudget(t *testing.T) {
	for size, want := range map[int]int32{budgetBytes / 4: 4, 10 * budgetBytes: 2} {
		c := &costlyChannel{size: size}
		c.onStage(t, func(s *stage) {
			if s.askWithoutReading(10); c.started.Load() != want {
				s.Errorf("%d responses of %d bytes are translated at once, want %d", c.started.Load(), size, want)
			}
			s.expect("a renewal", 1, "/v3/lease/keepalive", strings.NewReader("{}"), http.StatusOK, "result", 0)
			s.expect("a write", 1, "/v3/kv/put", strings.NewReader("{}"), http.StatusOK, "{}", 0)
		})
	}
}

func TestSlowReadersHoldUpNoOtherClient(t *testing.T) {
	(&costlyChannel{size: budgetBytes}).onStage(t, func(s *stage) {
		s.askWithoutReading(10)
		time.Sleep(5 * time.Second)
		s.expect("a large range", 1, "/v3/kv/range", strings.NewReader("{}"), http.StatusOK, "kvs", time.Second)
	})
}

func TestFailedAndAbandonedResponsesLeaveTheBudget(t *testing.T) {
	c := &costlyChannel{size: budgetBytes, err: io.ErrUnexpectedEOF}
	c.onStage(t, func(s *stage) {
		for _, conn := range s.askWithoutReading(10)[6:] {
			conn.Close()
		}
		if time.Sleep(10 * time.Second); c.started.Load() != 6 {
			s.Errorf("%d responses were decoded, want those of the 6 clients that stayed", c.started.Load())
		}
	})
}
