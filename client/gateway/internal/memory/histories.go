package memory

import "time"

const (
	// A guess begins at firstHistory. It can fall to minHistory, which lets thousands of quiet watches resume without a long
	// queue.
	minHistory, firstHistory Bytes = 32 << 10, 2 << 20
	// MaxHistory is the most that a history counts for, because its size is an estimate.
	MaxHistory Bytes = 8 << 20
	// historyCopies counts a history as it arrives, and its decoded events.
	historyCopies = 2
	// The average is that of up to maxSamples histories, among which firstHistory counts firstSamples times.
	firstSamples, maxSamples = 8, 512
	// delayDecay is the part of the slowest delay that each later history takes off, as its divisor.
	delayDecay = 32
	// minHistoryWait is how long a history may take after the creation of its watch. A member looks for watches that are
	// behind every 100 ms. The wait grows to delayFactor times the delay of recent histories, up to maxHistoryWait.
	minHistoryWait, maxHistoryWait = 250 * time.Millisecond, 5 * time.Second
	delayFactor                    = 3
)

// histories estimates what the watches of one burst are going to get, and when.
type histories struct {
	average Bytes
	samples int
	delay   time.Duration // That of the slowest recent one that was large.
	// known is the average at knownAt, when a size was last seen. It keeps silence from lowering the guess by more than half in
	// one wait, because a stall silences all watches at once.
	known   Bytes
	knownAt time.Time
}

func newHistories(now time.Time) histories {
	return histories{average: firstHistory, samples: firstSamples, known: firstHistory, knownAt: now}
}

// guess returns how much a stream reserves.
func (h histories) guess(now time.Time) Bytes {
	return max(minHistory, h.average, h.known>>(now.Sub(h.knownAt)/h.wait()))
}

// wait returns when a watch that has had no event is taken to have no history.
func (h histories) wait() time.Duration {
	return min(max(minHistoryWait, delayFactor*h.delay), maxHistoryWait)
}

func (h *histories) noteSilence() { h.addSample(0) }

func (h *histories) addSample(size Bytes) {
	h.samples = min(h.samples+1, maxSamples)
	h.average += (size - h.average) / Bytes(h.samples)
}

func (h *histories) note(now time.Time, size Bytes, delay time.Duration) {
	h.addSample(min(historyCopies*size, MaxHistory))
	h.known = h.average
	h.knownAt = now
	if size >= minHistory {
		h.delay = max(delay, h.delay-h.delay/delayDecay)
	}
}
