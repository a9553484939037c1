package forward

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"
)

const (
	// manyCalls is the count from which a connection is reported. A client that leaks streams at a steady rate then works
	// for as long again, before all its calls fail at [MaxCalls].
	manyCalls = MaxCalls / 2
	// manyCallsInterval limits that warning for each connection, so that one client cannot hide another.
	manyCallsInterval = time.Minute
)

// openCalls counts the calls and streams in flight on one connection, and among them the kinds that clients tend to leak.
type openCalls struct{ all, watches, keepAlives atomic.Int32 }

// add returns the new count of all.
func (o *openCalls) add(method string, delta int32) int32 {
	switch method {
	case pb.Watch_Watch_FullMethodName:
		o.watches.Add(delta)
	case pb.Lease_LeaseKeepAlive_FullMethodName:
		o.keepAlives.Add(delta)
	}
	return o.all.Add(delta)
}

// warnOfManyCalls takes the context of the latest call. etcd has no limit of calls by default, so a client's leak of
// streams may never have shown before.
func (c *connection) warnOfManyCalls(ctx context.Context, log *slog.Logger) {
	c.manyCallsWarning.Do(func() {
		log.Warn("a client has many calls and streams open on one connection, and its further calls fail at the limit",
			"client", c.remote.String(), "user_agent", userAgentOf(ctx),
			"open", c.calls.all.Load(), "watch_streams", c.calls.watches.Load(), "keepalive_streams", c.calls.keepAlives.Load(), "limit", MaxCalls,
			"remedy", "if the count keeps growing, upgrade or fix the client, which leaks streams; if it needs so many, open more connections")
	})
}

// userAgentOf returns the name of a call's client for the log.
func userAgentOf(ctx context.Context) string {
	return fmt.Sprintf("%.200s", strings.Join(metadata.ValueFromIncomingContext(ctx, "user-agent"), " "))
}
