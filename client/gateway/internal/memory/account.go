package memory

import (
	"sync/atomic"
	"time"
)

// Kind divides the responses of a connection. A program can leave some streams unread while it waits for a call, so
// one kind must not hold up another.
type Kind int

// The kinds of responses.
const (
	Calls     Kind = iota
	Downloads      // Streamed lists, snapshots and other streams that are no watches.
	Watches
	kinds
)

// share returns how much an account may hold, and still be granted more. A few responses at once keep a connection busy.
// Downloads get less, because each can come to hold several chunks. Watches get more, because each waits for its member's
// next pass whatever the size of its history.
func (k Kind) share(limit Bytes) Bytes {
	return limit / [kinds]Bytes{Calls: 4, Downloads: 8, Watches: 2}[k]
}

// progressBytes is how much a connection has to take to count as reading. The replies to its pings do not add up to that.
const progressBytes = 16 << 10

// Client is one connection.
type Client struct {
	accounts [kinds]Account
	evict    func(held Bytes)

	written  atomic.Int64
	progress atomic.Pointer[time.Time] // When it last completed progressBytes, or nil.
}

// NewClient takes the function that closes the connection if it stalls the others. That function must not block.
func NewClient(evict func(held Bytes)) *Client {
	c := &Client{evict: evict}
	for kind := range kinds {
		c.accounts[kind] = Account{client: c, kind: kind}
	}
	return c
}

// Account returns what the client holds of one kind.
func (c *Client) Account(kind Kind) *Account { return &c.accounts[kind] }

// NoteWritten takes the size of each write that the connection has accepted.
func (c *Client) NoteWritten(bytes int) {
	total := c.written.Add(int64(bytes))
	if total%progressBytes < int64(bytes) {
		c.progress.Store(new(time.Now()))
	}
}

// Account is what a client holds of one [Kind]. It belongs to one [Budget], whose lock guards it.
type Account struct {
	client *Client
	kind   Kind

	held            Bytes
	waiters         []*waiter // Oldest first.
	waitsSince      time.Time // When the call of the waiter began that put it into the queue.
	deliveries      int       // How many of its holds wait for the client.
	deliveringSince time.Time // When that count last left zero.
	isEvicted       bool      // Its connection is being closed.
}

func (a *Account) beginDelivery(now time.Time) {
	if a.deliveries == 0 {
		a.deliveringSince = now
	}
	a.deliveries++
}

// stalledFor returns for how long responses have waited while the client has read next to nothing.
func (a *Account) stalledFor(now time.Time) time.Duration {
	if a.deliveries == 0 {
		return 0
	}
	stalled := now.Sub(a.deliveringSince)
	if progress := a.client.progress.Load(); progress != nil {
		return min(stalled, now.Sub(*progress))
	}
	return stalled
}
