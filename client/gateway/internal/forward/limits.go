package forward

import (
	"context"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
)

// This file tells the operator when a limit on sizes has refused or delayed a client, who cannot tell that from etcd's doing.

const (
	// limitLogInterval limits each of these messages, for all clients together.
	limitLogInterval = time.Minute
	// longMemoryWait is the wait for memory from which it is logged.
	longMemoryWait = time.Second
)

type limitLog struct{ largeRequests, manyRequests, waits, evictions rate.Sometimes }

func newLimitLog() *limitLog {
	l := &limitLog{}
	for _, message := range []*rate.Sometimes{&l.largeRequests, &l.manyRequests, &l.waits, &l.evictions} {
		message.Interval = limitLogInterval
	}
	return l
}

func (c *Config) noteLargeRequest(ctx context.Context) {
	c.limitLog.largeRequests.Do(func() {
		c.Log.Warn("the gateway has refused a request for its size", "event", "request_too_large", "client", connectionOf(ctx).remote.String(),
			"limit", c.MaxRequestBytes, "remedy", "send less at once, or raise the gateway's --max-request-bytes")
	})
}

func (c *Config) admitRequest(ctx context.Context, size memory.Bytes) (release func(), err error) {
	if release, err = c.memory.AdmitRequest(size); err != nil {
		c.noteManyRequests(ctx)
	}
	return release, err
}

func (c *Config) noteManyRequests(ctx context.Context) {
	c.limitLog.manyRequests.Do(func() {
		c.Log.Warn("the gateway refuses large requests while it holds too many", "event", "memory_limit", "client", connectionOf(ctx).remote.String(),
			"remedy", "send fewer at once, or raise GOMEMLIMIT and the gateway's memory")
	})
}

// reserve waits for memory, and returns a status if the call cannot have any.
func (c *Config) reserve(ctx context.Context, account *memory.Account, size memory.Bytes, began time.Time) (*memory.Hold, error) {
	queued := time.Now()
	held, err := c.memory.Reserve(ctx, account, size, began)
	if waited := time.Since(queued); waited >= longMemoryWait {
		c.limitLog.waits.Do(func() {
			c.Log.Warn("large reads wait until clients have taken earlier responses", "event", "memory_limit", "client", connectionOf(ctx).remote.String(),
				"waited", waited.Round(time.Millisecond), "remedy", "read in pages, or raise GOMEMLIMIT and the gateway's memory")
		})
	}
	if err != nil && ctx.Err() != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	return held, err
}

// evict closes the connection of a client whose unread responses hold up the others.
func (c *Config) evict(conn trackedConn, held memory.Bytes) {
	c.limitLog.evictions.Do(func() {
		c.Log.Warn("closing a connection that does not read its responses, because others wait for their memory", "event", "memory_limit",
			"client", conn.RemoteAddr().String(), "unread_bytes", int64(held), "remedy", "fix that client, or raise GOMEMLIMIT and the gateway's memory")
	})
	conn.onClose()
	_ = conn.SetDeadline(time.Unix(1, 0)) // Its server closes it. Close itself can block with TLS.
}
