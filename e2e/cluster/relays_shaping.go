package cluster

import (
	"math/rand/v2"
	"net"
	"time"
)

const (
	// segmentSize is the payload of a TCP segment on Ethernet.
	segmentSize = 1448
	// minRTO is how long Linux waits at least before it retransmits a lost segment.
	minRTO = 200 * time.Millisecond
	// burstAllowance is how much unused bandwidth is saved up. It makes up for timers that fire late.
	burstAllowance = 10 * time.Millisecond
)

// deliver writes data at the pace that bandwidth and packet loss allow. It sends one segment at a
// time, so that the connections of a direction share its bandwidth evenly.
func (r *Relays) deliver(to net.Conn, data []byte, d direction) error {
	for len(data) > 0 {
		size, delay, changed := r.schedule(d, len(data))
		if delay > 0 {
			select {
			case <-time.After(delay):
			case <-changed:
			case <-r.done:
				return net.ErrClosed
			}
		}
		if _, err := to.Write(data[:size]); err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}

// schedule reserves the link for the next part of the waiting bytes, and returns when that arrives.
func (r *Relays) schedule(d direction, waiting int) (size int, delay time.Duration, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.faults[d]
	if f.BitsPerSecond == 0 && f.Loss == 0 {
		return waiting, 0, nil
	}
	size = min(waiting, segmentSize)
	if f.BitsPerSecond > 0 {
		now := time.Now()
		queued := max(r.busyUntil[d].Sub(now), -burstAllowance)
		delay = queued + time.Duration(size*8)*time.Second/time.Duration(f.BitsPerSecond)
		r.busyUntil[d] = now.Add(delay)
	}
	// This is TCP's worst case: every loss costs a timeout, as it does when no later segment reveals it.
	for rto := minRTO; rand.Float64() < f.Loss; rto = min(2*rto, time.Minute) {
		delay += rto
	}
	return size, delay, r.changed
}
