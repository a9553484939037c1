package forward

// Memory follows the bytes in flight: gRPC holds a message whole, and queues it until its client takes it. This file has the
// only limit on that, which concerns only the connection that does not read. A limit for all connections together would fail
// or delay the calls of bystanders.

import (
	"context"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// maxUnreadBytes is how much a connection may leave unread before its reads of keys are refused. Its writes, locks, renewals
// and watches go on, because refusing those would lose something.
const maxUnreadBytes = 1 << 30

var errTooMuchUnread = status.Error(codes.ResourceExhausted,
	"quorumwise: this connection has left over 1 GiB of responses unread at the gateway: read those first, or make fewer large reads at once")

// isTooFarBehind reports whether a read has to be refused, and logs the first refusal of each connection.
func (c *Config) isTooFarBehind(ctx context.Context) bool {
	client := connectionOf(ctx)
	unread := client.unreadBytes.Load()
	if unread <= c.maxUnreadBytes {
		return false
	}
	client.unreadWarning.Do(func() {
		c.Log.Warn("a client does not read its responses, so its further reads are refused until it catches up", "event", "unread_responses",
			"client", client.remote.String(), "user_agent", userAgentOf(ctx), "unread_bytes", unread,
			"remedy", "fix that client, or have it make fewer large reads at once")
	})
	return true
}

// CountUnread returns a writer for the response to a request of the JSON API, whose text counts as unread while a write waits.
func CountUnread(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	return countingWriter{ResponseWriter: w, client: httpConnectionOf(r.Context())}
}

type countingWriter struct {
	http.ResponseWriter
	client *connection
}

// Write implements http.ResponseWriter.
func (w countingWriter) Write(text []byte) (int, error) {
	w.client.unreadBytes.Add(int64(len(text)))
	defer w.client.unreadBytes.Add(-int64(len(text)))
	return w.ResponseWriter.Write(text)
}

// Unwrap lets an http.ResponseController flush, set deadlines and hijack.
func (w countingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
