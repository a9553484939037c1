package relay

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// connection is a client's connection and the one to its member.
type connection struct {
	endpoint       string
	client, member net.Conn // client is nil if the gateway itself uses the member's connection.
	toMember       valve
	began          time.Time
	wasSpared      bool        // That has been logged. The lock of the relay guards it.
	isHeld         bool        // The lock of the relay guards it.
	owner          *HTTPClient // It is set if client is nil.
	download       downloadMeter
	host           atomic.Pointer[string] // It is set once the client's first bytes have passed.
}

// dialledHost is empty unless the client speaks TLS to the member.
func (c *connection) dialledHost() string {
	if host := c.host.Load(); host != nil {
		return *host
	}
	return ""
}

func (c *connection) link() link {
	l := link{endpoint: c.endpoint, remote: c.member.RemoteAddr().String(), progress: c.download.lastProgress()}
	if c.owner == nil || c.owner.writes.Load() > 0 {
		l.lastRequest = c.toMember.lastUse()
	}
	return l
}

// run copies bytes in both directions until either connection ends. It reports whether the member hung up
// without a byte, as a port forwarder does whose member is down.
func (c *connection) run() (turnedAway bool) {
	var clientLeft atomic.Bool
	answered := false
	var upstream sync.WaitGroup
	upstream.Go(func() {
		c.host.Store(new(forwardHello(&c.toMember, c.client)))
		pump(&c.toMember, c.client, c.download.sent)
		clientLeft.Store(true)
		c.close()
	})
	pump(c.client, c.member, func(bytes int) {
		answered = true
		c.download.received(bytes)
	})
	turnedAway = !answered && !clientLeft.Load()
	c.close()
	upstream.Wait()
	return turnedAway
}

func (c *connection) close() {
	if c.client != nil {
		c.client.Close()
	}
	c.member.Close()
}

// hold passes no more bytes to the member. Closing the connection then also discards those that the member has not
// received, so that they cannot arrive as a late write. The caller holds the lock of the relay.
func (c *connection) hold() {
	c.isHeld = true
	c.toMember.shut()
	if tcp, ok := c.member.(interface{ SetLinger(int) error }); ok {
		tcp.SetLinger(0)
	}
}

const (
	idleBufferSize = 1 << 10
	busyBufferSize = 128 << 10
	// Overflowing the idle buffer costs an extra read and write, so a connection that does it often keeps a larger one.
	grownBufferSize    = 16 << 10
	growAfterOverflows = 64
)

var busyBuffers = sync.Pool{New: func() any { return new([busyBufferSize]byte) }}

// pump copies until either side fails, and reports each chunk's size. It waits with a small buffer and
// borrows a large one only while reads fill it. io.Copy would hold two more descriptors per
// direction on Linux (for splice), and could not report progress.
func pump(dst io.Writer, src io.Reader, count func(int)) {
	forward := func(buffer []byte) (full bool, err error) {
		n, err := src.Read(buffer)
		if n > 0 {
			count(n)
			if _, err := dst.Write(buffer[:n]); err != nil {
				return false, err
			}
		}
		return n == len(buffer), err
	}
	idle := make([]byte, idleBufferSize)
	overflows := 0
	for {
		full, err := forward(idle)
		if full {
			if overflows++; overflows == growAfterOverflows {
				idle = make([]byte, grownBufferSize)
			}
		}
		for full && err == nil {
			busy := busyBuffers.Get().(*[busyBufferSize]byte)
			full, err = forward(busy[:])
			busyBuffers.Put(busy)
		}
		if err != nil {
			return
		}
	}
}

// A partitioned member still answers pings and serializable reads, so received bytes alone do not
// show a download. It takes downloadStep bytes beyond downloadRatio times what the client has sent.
const (
	downloadStep  = 4 << 10
	downloadRatio = 20
)

// downloadMeter notices a large response in a stream that the gateway cannot read.
type downloadMeter struct {
	mu       sync.Mutex
	surplus  int
	progress time.Time
}

func (d *downloadMeter) sent(bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.surplus = max(d.surplus-downloadRatio*bytes, -downloadStep)
}

func (d *downloadMeter) received(bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.surplus += bytes; d.surplus >= downloadStep {
		d.surplus, d.progress = 0, time.Now()
	}
}

func (d *downloadMeter) lastProgress() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.progress
}
