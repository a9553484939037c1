package forward

import (
	"context"
	"net"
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

type limitLog struct{ largeRequests, refusals, waits, evictions rate.Sometimes }

func newLimitLog() *limitLog {
	l := &limitLog{}
	for _, message := range []*rate.Sometimes{&l.largeRequests, &l.refusals, &l.waits, &l.evictions} {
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

// admit counts bytes towards a quota until release is called, or returns the status that refuses them.
func (c *Config) admit(ctx context.Context, admit func(memory.Bytes) (func(), error), size memory.Bytes) (release func(), err error) {
	if release, err = admit(size); err != nil {
		c.noteRefusal(ctx)
	}
	return release, err
}

func (c *Config) noteRefusal(ctx context.Context) {
	c.limitLog.refusals.Do(func() {
		c.Log.Warn("the gateway refuses large requests or streamed lists while it holds too many", "event", "memory_limit",
			"client", connectionOf(ctx).remote.String(), "remedy", "send fewer at once, or raise GOMEMLIMIT and the gateway's memory")
	})
}

// reserve waits for memory, and returns a status if the call cannot have any.
func (c *Config) reserve(ctx context.Context, budget *memory.Budget, size memory.Bytes, began time.Time) (*memory.Hold, error) {
	defer c.noteIfWaitLasts(ctx).Stop()
	held, err := budget.Reserve(ctx, connectionOf(ctx).memory, size, began)
	if err != nil && ctx.Err() != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	return held, err
}

// noteIfWaitLasts logs a wait for memory, unless the timer is stopped soon.
func (c *Config) noteIfWaitLasts(ctx context.Context) *time.Timer {
	return time.AfterFunc(longMemoryWait, func() {
		c.limitLog.waits.Do(func() {
			c.Log.Warn("large reads wait for memory", "event", "memory_limit", "waiting_client", connectionOf(ctx).remote.String(),
				"remedy", "read in pages, or raise GOMEMLIMIT and the gateway's memory")
		})
	})
}

func (c *Config) noteEviction(client net.Addr, unread memory.Bytes) {
	c.limitLog.evictions.Do(func() {
		c.Log.Warn("closing a connection that does not read its responses, because others wait for their memory", "event", "memory_limit",
			"client", client.String(), "unread_bytes", int64(unread), "remedy", "fix that client, or raise GOMEMLIMIT and the gateway's memory")
	})
}
