package inflight

import (
	"bytes"
	"net"
	"sync/atomic"

	"golang.org/x/net/http2"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
)

const (
	// spareStreams is how many of a connection's streams are kept for unary calls, checks and pings. With two, a write that
	// waits for long still leaves one for a ping.
	spareStreams = 2
	// minLimitWithSpares is the lowest limit that can do without them.
	minLimitWithSpares = 8
)

// StreamCap returns how many lasting streams, such as those of watches, a connection with the limit may have.
func StreamCap(limit int64) int64 {
	if limit < minLimitWithSpares {
		return limit
	}
	return limit - spareStreams
}

// StreamLimit compares the streams of a connection with the number of HTTP/2 streams that its member allows.
// gRPC tells neither that number, nor that a call waits for a free stream.
type StreamLimit struct {
	limit  atomic.Int64 // Zero if there is none, or it is unknown.
	newest atomic.Pointer[streamCounts]
}

// streamCounts are the streams of one socket, to which the limit applies. A proxy that replaces a connection keeps serving
// the streams of the old socket, and those take no room on the new one.
type streamCounts struct {
	held      atomic.Int64 // It includes the streams that wait in gRPC.
	lasting   atomic.Int64 // Those of held that are [Call.IsLasting].
	relieving atomic.Int64 // Those of held that have [StreamInfo.OverloadsFollower].
}

// counts returns those of the newest socket.
func (l *StreamLimit) counts() *streamCounts {
	if l.newest.Load() == nil {
		l.newest.CompareAndSwap(nil, &streamCounts{})
	}
	return l.newest.Load()
}

// Usage returns how many streams are in use, and the limit, which is zero if there is none.
func (l *StreamLimit) Usage() (held, limit int64) { return l.counts().held.Load(), l.limit.Load() }

// IsHalfUsed reports whether there is a limit, and at least half of the streams are in use.
func (l *StreamLimit) IsHalfUsed() bool {
	limit := l.limit.Load()
	return limit > 0 && 2*l.counts().held.Load() >= limit
}

// HasRoom reports whether the lasting streams are below the [StreamCap]. If it keeps no spare streams, gRPC does the waiting.
func (l *StreamLimit) HasRoom() bool {
	limit := l.limit.Load()
	return limit < minLimitWithSpares || l.counts().lasting.Load() < StreamCap(limit)
}

// CanRelieveFollower reports whether a connection with a limit can take a stream that overloads a follower. One is enough
// for a client of the library, and many would crowd out the writes. At a very low limit, even one would.
func (l *StreamLimit) CanRelieveFollower() bool {
	return l.counts().relieving.Load() == 0 && l.limit.Load() >= minLimitWithSpares && l.HasRoom()
}

// take reports whether the stream has made the connection half used.
func (l *StreamLimit) take(s *send) bool {
	s.countedIn = l.counts()
	if s.call.IsLasting() {
		s.countedIn.lasting.Add(1)
	}
	if s.call.Stream.OverloadsFollower {
		s.countedIn.relieving.Add(1)
	}
	return s.countedIn.held.Add(1) == (l.limit.Load()+1)/2
}

// release reports whether the end of the stream has given its socket room again.
func (l *StreamLimit) release(s *send) bool {
	s.countedIn.held.Add(-1)
	if s.call.Stream.OverloadsFollower {
		s.countedIn.relieving.Add(-1)
	}
	return s.call.IsLasting() && s.countedIn.lasting.Add(-1) == StreamCap(l.limit.Load())-1
}

// Observe takes the result of a new socket's handshake, and returns a connection that notes the limit. A server begins with
// its settings and writes them at once, so the first read has all of them.
func (l *StreamLimit) Observe(conn net.Conn) net.Conn {
	l.newest.Store(&streamCounts{})
	return dial.OnFirstRead(conn, func(preface []byte) { l.limit.Store(int64(maxConcurrentStreams(preface))) })
}

func maxConcurrentStreams(preface []byte) (limit uint32) {
	framer := http2.NewFramer(nil, bytes.NewReader(preface))
	framer.SetMaxReadFrameSize(uint32(len(preface)))
	frame, _ := framer.ReadFrame() // gRPC reports a preface that is wrong.
	if settings, ok := frame.(*http2.SettingsFrame); ok {
		limit, _ = settings.Value(http2.SettingMaxConcurrentStreams)
	}
	return limit
}
