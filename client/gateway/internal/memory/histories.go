package memory

import "time"

const (
	// A guess is from minHistory, which lets thousands of quiet watches resume without a long queue, to maxHistory.
	minHistory, maxHistory Bytes = 32 << 10, 512 << 10
	// historyWeight is the weight of one history in the average, as its divisor.
	historyWeight = 32
	// minHistoryWait is how long a history may take after the creation of its watch. A member looks for watches that are
	// behind every 100 ms. The wait grows to delayFactor times the delay of recent histories, up to maxHistoryWait.
	minHistoryWait, maxHistoryWait = 250 * time.Millisecond, 5 * time.Second
	delayFactor                    = 3
)

// histories estimates what the watches of one burst are going to get, and when.
type histories struct {
	average Bytes         // A large history counts as maxHistory, and any other as zero.
	delay   time.Duration // That of the slowest recent one that was large.
	// peak is the average at the latest large history, which came at peakAt. It keeps the guess from falling by more than
	// half in one wait, because a stall makes all histories that are due look small at once.
	peak   Bytes
	peakAt time.Time
}

func newHistories(now time.Time) histories {
	return histories{average: maxHistory, peak: maxHistory, peakAt: now}
}

// guess returns how much a stream reserves.
func (h histories) guess(now time.Time) Bytes {
	return max(minHistory, h.average, h.peak>>(now.Sub(h.peakAt)/h.wait()))
}

// wait returns when a watch that has had no event is taken to have no history.
func (h histories) wait() time.Duration {
	return min(max(minHistoryWait, delayFactor*h.delay), maxHistoryWait)
}

func (h *histories) noteSmall() { h.average -= h.average / historyWeight }

func (h *histories) noteLarge(now time.Time, delay time.Duration) {
	h.average += (maxHistory - h.average) / historyWeight
	h.delay = max(delay, h.delay-h.delay/historyWeight)
	h.peak = h.average
	h.peakAt = now
}
