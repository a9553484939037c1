package prober

import (
	"testing"
	"time"
)

func TestRangeOfCheckIntervals(t *testing.T) {
	const ms = time.Millisecond
	for interval, isValid := range map[time.Duration]bool{-ms: false, 0: true, 249 * ms: false, 250 * ms: true, 2000 * ms: true, 2001 * ms: false} {
		err := ValidateCheckInterval(interval)
		if (err == nil) != isValid || err != nil && err.Error() != interval.String()+": want 250ms to 2s" {
			t.Errorf("%v: got %v, want valid: %t", interval, err, isValid)
		}
	}
}
