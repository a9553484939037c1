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

func (c *chargingChannel) Invoke(ctx context.Context, method string, request, response message, opts ...grpc.CallOption) error {
	client := memory.NewClient(func(memory.Bytes) { c.evictions.Add(1) })
	charging := forward.BeforeDecode{Wait: func(size int, _ *memory.Hold) error {
		return opts[0].(forward.BeforeDecode).Wait(size, c.budget.Charge(client.Account(memory.Calls), testBudget/2))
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
	held, err := c.budget.Reserve(ctx, memory.NewClient(nil).Account(memory.Calls), 1, time.Now())
	held.Release()
	return err == nil
}

func TestResponseIsChargedUntilItsTextHasBeenRead(t *testing.T) {
	c := &chargingChannel{budget: memory.NewBudget(testBudget)}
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
		c.budget.Charge(memory.NewClient(nil).Account(memory.Calls), testBudget/2)
		if !c.hasRoom(s.Context()) {
			s.Error("a response is still charged after it has been read")
		}
	})
}

func TestLargeBodyIsRefusedBeforeItIsLoaded(t *testing.T) {
	onStage(t, func(s *stage) {
		s.isOutOfMemory.Store(true)
		large := `{"value":"` + strings.Repeat("AAAA", memory.SmallRequest/4) + `"}`
		s.expect("a large write", 1, "/v3/kv/put", strings.NewReader(large), http.StatusTooManyRequests, "GOMEMLIMIT", 0)
		s.expect("a small write", 1, "/v3/kv/put", strings.NewReader("{}"), http.StatusOK, "{}", 0)
		if calls := s.calls.Load(); calls != 1 {
			s.Errorf("%d calls were made, want only the small one", calls)
		}
	})
}
