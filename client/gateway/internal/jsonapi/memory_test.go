package jsonapi

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

const testBudget = 8 << 20

// chargingChannel charges each response to a connection of its own, with half of a budget.
type chargingChannel struct {
	costlyChannel
	budget    *memory.Budget
	evictions atomic.Int32
}

func (c *chargingChannel) Taken() memory.Bytes { return 0 }
func (c *chargingChannel) Evict(memory.Bytes)  { c.evictions.Add(1) }

func (c *chargingChannel) Invoke(ctx context.Context, method string, request, response message, opts ...grpc.CallOption) error {
	client := memory.NewClient(c)
	charging := forward.BeforeDecode{Wait: func(size int, _ *memory.Hold) error {
		return opts[0].(forward.BeforeDecode).Wait(size, c.budget.Charge(client, testBudget/2))
	}}
	return c.costlyChannel.Invoke(ctx, method, request, response, charging)
}

func (c *chargingChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return &oneResponse{receive: func(m message) error { return c.Invoke(ctx, method, nil, m, opts...) }}, nil
}

// hasRoom reports whether another client gets memory within a second.
func (c *chargingChannel) hasRoom(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	held, err := c.budget.Reserve(ctx, memory.NewClient(nil), 1, time.Now())
	held.Release()
	return err == nil
}

func TestResponseIsChargedUntilItsTextHasBeenRead(t *testing.T) {
	c := &chargingChannel{budget: memory.NewPools(memory.Limits{Wait: testBudget}).Calls}
	onStageWith(t, func(*stage) grpc.ClientConnInterface { return c }, func(s *stage) {
		conns := s.askWithoutReading(2)
		time.Sleep(5 * time.Second)
		if c.hasRoom(s.Context()) || c.evictions.Load() != 1 {
			s.Errorf("want two unread responses to fill the budget, and one eviction instead of %d", c.evictions.Load())
		}
		for _, conn := range conns {
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				s.Fatal(err)
			}
			io.Copy(io.Discard, response.Body)
		}
		c.budget.Charge(memory.NewClient(nil), testBudget/2)
		if !c.hasRoom(s.Context()) {
			s.Error("a response is still charged after it has been read")
		}
	})
}

func TestBodyWithoutMemoryIsRefusedWithStatus429(t *testing.T) {
	onStage(t, func(s *stage) {
		s.isOutOfMemory.Store(true)
		s.expect("a write", 1, "/v3/kv/put", strings.NewReader("{}"), http.StatusTooManyRequests, "GOMEMLIMIT", 0)
		if calls := s.calls.Load(); calls != 0 {
			s.Errorf("%d calls were made", calls)
		}
	})
}
