package memnet

import (
	"math/rand/v2"
	"slices"
	"time"
)

// These are the values of cluster.Relays.
const (
	largePacket = 1000 // What Fault.DropLarge stops.
	segmentSize = 1448
	minRTO      = 200 * time.Millisecond
)

// pipe is one direction of a connection. Its methods are called with the network's lock held.
type pipe struct {
	link     *link
	requests bool // Its sender has dialled the connection.

	packets   []packet
	segment   segment // The part of the first packet that has its turn on a narrow or lossy link.
	forgotten bool    // Nothing arrives any more.

	readerClosed time.Time // Zero while the reader's end is open.
	readDeadline time.Time
	changed      chan struct{} // It tells the reader to look again.
	timer        *time.Timer   // So does this.
}

// packet is one write or, on a FIFO link, one segment of it.
type packet struct {
	data []byte
	sent time.Time
	end  error // If it is not nil, the packet ends the stream, and this is what a read returns.
}

type segment struct {
	size    int
	arrives time.Time
}

func newPipe(l *link, requests bool) *pipe {
	p := &pipe{link: l, requests: requests, changed: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}
	p.timer.Stop()
	return p
}

func (l *link) delay() time.Duration { return l.latency + l.distance + l.fault.Delay }

func (p *pipe) wake() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// send sets the timer instead of waking the reader, which would only find that it has to wait.
func (p *pipe) send(next packet) {
	if p.forgotten || !p.readerClosed.IsZero() {
		return
	}
	wasEmpty := len(p.packets) == 0
	p.enqueue(next)
	if wasEmpty {
		p.timer.Reset(earlier(next.sent.Add(p.link.delay()), p.readDeadline).Sub(next.sent))
	}
}

// enqueue reserves a FIFO link for the whole write at once. Each segment counts as sent when it leaves the queue.
func (p *pipe) enqueue(next packet) {
	if !p.link.isFIFO || next.end != nil {
		p.packets = append(p.packets, next)
		return
	}
	for data := range slices.Chunk(next.data, segmentSize) {
		p.packets = append(p.packets, packet{data: data, sent: p.link.reserve(len(data), next.sent).arrives})
	}
}

// earlier takes the zero time for never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func (p *pipe) holdsBack(next packet) bool {
	f := p.link.fault
	return p.forgotten || f.Drop || f.DropRequests && p.requests || f.DropLarge && len(next.data) > largePacket
}

// receive fills b with what has arrived. If nothing has, it returns when to look again, or zero for never.
func (p *pipe) receive(b []byte, now time.Time) (n int, next time.Time, end error) {
	for n < len(b) && len(p.packets) > 0 && !p.holdsBack(p.packets[0]) {
		first := &p.packets[0]
		size, arrives := p.nextArrival(now)
		switch {
		case arrives.After(now):
			return n, arrives, nil
		case first.end != nil && n == 0:
			return 0, time.Time{}, first.end
		case first.end != nil:
			return n, time.Time{}, nil
		}
		copied := copy(b[n:], first.data[:size])
		n, first.data, p.segment.size = n+copied, first.data[copied:], max(0, p.segment.size-copied)
		if len(first.data) == 0 {
			p.packets[0] = packet{}
			p.packets = p.packets[1:]
		}
	}
	return n, time.Time{}, nil
}

// nextArrival returns when how many bytes of the first packet arrive. On a narrow or lossy link it reserves the
// link for one segment at a time, so that connections share it evenly.
func (p *pipe) nextArrival(now time.Time) (size int, arrives time.Time) {
	first, f := p.packets[0], p.link.fault
	arrives = first.sent.Add(p.link.delay())
	takesTurns := (f.BitsPerSecond > 0 || f.Loss > 0) && !p.link.isFIFO
	if !takesTurns || first.end != nil || arrives.After(now) {
		return len(first.data), arrives
	}
	if p.segment.size == 0 {
		p.segment = p.link.reserve(min(len(first.data), segmentSize), now)
	}
	return p.segment.size, p.segment.arrives
}

// reserve assumes TCP's worst case, in which every loss costs a timeout.
func (l *link) reserve(size int, now time.Time) segment {
	arrives := now
	if bandwidth := time.Duration(l.fault.BitsPerSecond); bandwidth > 0 {
		arrives = now.Add(max(0, l.busyUntil.Sub(now)) + time.Duration(size*8)*time.Second/bandwidth)
		l.busyUntil = arrives
	}
	for rto := minRTO; rand.Float64() < l.fault.Loss; rto = min(2*rto, time.Minute) {
		arrives = arrives.Add(rto)
	}
	return segment{size, arrives}
}

// discardStuck drops the first packet that a fault holds back, and all behind it. The others are under way.
func (p *pipe) discardStuck() {
	if i := slices.IndexFunc(p.packets, p.holdsBack); i >= 0 {
		p.packets = p.packets[:i]
	}
}
