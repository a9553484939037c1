package memory

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// A client is stalled after stallChecks in which it has taken less than progressBytes, to which the replies to its pings do
	// not add up. Counting checks instead of time keeps a pause of the gateway itself from being held against its clients.
	stallCheckInterval       = 100 * time.Millisecond
	stallChecks              = 5
	progressBytes      Bytes = 16 << 10
	// maxUnreadWait is how long a stream waits behind unread ones of its own connection, if they fill the whole budget.
	maxUnreadWait = time.Minute
)

var errUnreadStreams = status.Error(codes.ResourceExhausted,
	"quorumwise: the gateway holds too much for streams that this connection does not read: read or cancel those first")

// checkStalls runs periodically while anybody waits.
func (b *Budget) checkStalls() {
	evicted := map[Connection]Bytes{}
	b.update(func() {
		b.stallTimer = nil
		for a := range b.holders {
			a.observeReading()
		}
		for _, a := range b.chooseEvictions() {
			a.isEvicted = true
			evicted[a.conn] = a.held
		}
		if b.kind == ofStreams && !b.hasGranted {
			b.passUnreadStreams()
		}
		b.hasGranted = false
	})
	for conn, unread := range evicted {
		conn.Evict(unread)
	}
}

func (a *account) observeReading() {
	if a.deliveries == 0 {
		return
	}
	if taken := a.conn.Taken(); taken-a.taken >= progressBytes {
		a.taken = taken
		a.idleChecks = 0
		return
	}
	a.idleChecks++
}

func (a *account) isStalled() bool { return a.idleChecks >= stallChecks && !a.isEvicted }

// chooseEvictions returns the stalled accounts that have to go, those that have stalled longest first. They may stay while they
// hold up nobody, or together hold at most half of the budget, because the other half then still turns over. So a client that
// is the only one to stall is never evicted.
func (b *Budget) chooseEvictions() []*account {
	if !slices.ContainsFunc(b.queue, func(a *account) bool { return b.isWithinShare(a) && !a.isStalled() }) {
		return nil
	}
	var stalled []*account
	var total Bytes
	for a := range b.holders {
		if a.isStalled() {
			stalled = append(stalled, a)
			total += b.counted(a)
		}
	}
	slices.SortFunc(stalled, func(x, y *account) int {
		return cmp.Or(cmp.Compare(y.idleChecks, x.idleChecks), cmp.Compare(y.held, x.held))
	})
	count := 0
	for ; total > b.limit/2; count++ {
		total -= b.counted(stalled[count])
	}
	return stalled[:count]
}

// passUnreadStreams serves one newcomer beyond the limit, and refuses those who have long waited behind their own streams. gRPC
// reads the response to a call by itself, but a program can leave a stream unread for good, also on a busy connection.
func (b *Budget) passUnreadStreams() {
	if a := b.nextInTurn(func(a *account) bool { return a.held == 0 }); a != nil {
		b.grantFirst(a)
	}
	for _, a := range slices.Clone(b.queue) {
		if a.held > 0 && time.Since(a.changed) >= maxUnreadWait {
			for _, w := range a.waiters {
				w.decided <- errUnreadStreams
			}
			b.setWaiters(a, nil)
		}
	}
}
