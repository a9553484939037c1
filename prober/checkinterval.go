package prober

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// maxCheckInterval lets the TCP relay, which cannot reopen a stream, eject a partitioned member before that ends the streams
// that require a leader. It does so after three election timeouts at the earliest.
//
// A partitioned leader also answers renewals in vain for up to two election timeouts. That costs no lease at this interval,
// because the next leader grants each its whole TTL and an election timeout more.
const maxCheckInterval = 2 * timing.ElectionTimeout

// ValidateCheckInterval returns an error unless an application's check interval is from 250 ms to 2 s, or zero for the
// default. The error begins with the interval, and names that range.
func ValidateCheckInterval(interval time.Duration) error {
	if interval != 0 && (interval < timing.Round || interval > maxCheckInterval) {
		return fmt.Errorf("%v: want %v to %v", interval, timing.Round, maxCheckInterval)
	}
	return nil
}
