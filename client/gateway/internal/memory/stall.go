package memory

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// minStall is how long a client must have read nothing before it may be evicted. With stallCheckInterval, it keeps the
	// delay of the others below a second.
	minStall           = 500 * time.Millisecond
	stallCheckInterval = 100 * time.Millisecond
	// maxDownloadStall is how long new downloads wait behind the unread ones of their own connection. A program may read
	// those only after a new one, and would hang.
	maxDownloadStall = time.Minute
)

var errUnreadDownloads = status.Error(codes.ResourceExhausted,
	"quorumwise: the gateway holds too many streamed lists that this connection does not read: read or cancel those first")

// checkStalls runs periodically while anybody waits.
func (b *Budget) checkStalls() {
	var evictions []func()
	b.update(func() {
		now := time.Now()
		b.stallTimer = nil
		b.refuseBlockedDownloads(now)
		for _, a := range b.chooseEvictions(now) {
			a.isEvicted = true
			held := a.held
			evictions = append(evictions, func() { a.client.evict(held) })
		}
	})
	for _, evict := range evictions {
		evict()
	}
}

func (b *Budget) refuseBlockedDownloads(now time.Time) {
	for _, a := range slices.Clone(b.queue) {
		if a.kind == Downloads && a.stalledFor(now) >= maxDownloadStall {
			for _, w := range a.waiters {
				w.decided <- errUnreadDownloads
			}
			b.setWaiters(a, nil)
		}
	}
}

// chooseEvictions returns the stalled accounts that have to go, the largest first. They may stay while they hold up nobody,
// or together hold at most half of the budget, because the other half then still turns over. So an account that is the only
// one to stall is never evicted.
func (b *Budget) chooseEvictions(now time.Time) []*Account {
	isHeldUp := func(a *Account) bool { return a.held < a.kind.share(b.limit) && a.stalledFor(now) < minStall }
	if !slices.ContainsFunc(b.queue, isHeldUp) {
		return nil
	}
	var stalled []*Account
	var total Bytes
	for a := range b.holders {
		if !a.isEvicted && a.stalledFor(now) >= minStall {
			stalled = append(stalled, a)
			total += b.counted(a)
		}
	}
	slices.SortFunc(stalled, func(x, y *Account) int { return cmp.Compare(y.held, x.held) })
	count := 0
	for ; total > b.limit/2; count++ {
		total -= b.counted(stalled[count])
	}
	return stalled[:count]
}
