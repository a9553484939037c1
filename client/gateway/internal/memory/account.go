package memory

import "time"

// kind tells the two budgets of a gateway apart.
type kind int

const (
	ofCalls kind = iota
	ofStreams
	kinds
)

// Connection is what a budget needs to know of a client.
type Connection interface {
	// Taken returns how many bytes the client has accepted so far. It must not block.
	Taken() Bytes
	// Evict closes the connection, whose unread responses hold up other clients. It must not block.
	Evict(unread Bytes)
}

// Client is what one connection holds.
type Client struct{ accounts [kinds]account }

// NewClient returns a client that holds nothing.
func NewClient(conn Connection) *Client {
	return &Client{accounts: [kinds]account{{conn: conn}, {conn: conn}}}
}

// account is what a client holds of one [Budget], whose lock guards it.
type account struct {
	conn Connection

	held       Bytes
	changed    time.Time // When held last changed.
	waiters    []*waiter // Oldest first.
	waitsSince time.Time // When the call of the waiter began that put it into the queue.

	deliveries int   // How many of its holds wait for the client.
	taken      Bytes // What the client had taken when it last counted as reading.
	idleChecks int   // How many checks in a row have found deliveries, and no reading since then.
	isEvicted  bool  // Its connection is being closed.
}
