package endpoint

import (
	"encoding/binary"
	"io"
	"net"
	"slices"

	"golang.org/x/net/http2"
)

// Before 1.85, gRPC's server panics if a stream gets a second END_STREAM while its response waits for flow control. Our
// go.mod follows etcd's and so cannot require the fix. Delete this file when it does.

const (
	frameHeaderSize = 9
	// maxOpenStreams bounds the memory for streams that only the server has ended. It is far above the number of concurrent
	// streams that our servers allow. A stream that is forgotten all the same can no longer be half-closed.
	maxOpenStreams = 1 << 16
)

// endOnceConn is the server's side of an HTTP/2 connection. It clears the flag END_STREAM in each DATA frame of a stream
// that the client has already ended, and changes nothing else.
type endOnceConn struct {
	net.Conn
	untilHeader int      // How many bytes of the preface or of a payload come before the next frame header.
	open        []uint32 // The IDs of the streams that the client has opened and not ended, in ascending order.
	newest      uint32   // The highest ID that it has opened.
	overflow    []byte   // The end of a header that was read beyond the caller's buffer.
}

func newEndOnceConn(conn net.Conn) *endOnceConn {
	return &endOnceConn{Conn: conn, untilHeader: len(http2.ClientPreface)}
}

// Read implements net.Conn.
func (c *endOnceConn) Read(p []byte) (int, error) {
	if len(c.overflow) > 0 {
		n := copy(p, c.overflow)
		c.overflow = c.overflow[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p)
	rest := p[:n]
	for c.untilHeader < len(rest) {
		rest = rest[c.untilHeader:]
		if len(rest) < frameHeaderSize {
			return n, c.completeHeader(rest)
		}
		c.onHeader(rest)
		rest = rest[frameHeaderSize:]
	}
	c.untilHeader -= len(rest)
	return n, err
}

// completeHeader waits for the rest of a header, because its flags come before the stream ID on which they depend.
func (c *endOnceConn) completeHeader(beginning []byte) error {
	header := make([]byte, frameHeaderSize)
	known := copy(header, beginning)
	if _, err := io.ReadFull(c.Conn, header[known:]); err != nil {
		return err
	}
	c.onHeader(header)
	c.overflow = header[copy(beginning, header):]
	return nil
}

// onHeader takes in a frame header (RFC 9113, section 4.1), and corrects it in place.
func (c *endOnceConn) onHeader(header []byte) {
	const endStream, reservedBit = byte(http2.FlagDataEndStream), 1 << 31
	c.untilHeader = int(binary.BigEndian.Uint32(header) >> 8)
	kind, flags, stream := http2.FrameType(header[3]), &header[4], binary.BigEndian.Uint32(header[5:])&^reservedBit
	switch ends := *flags&endStream != 0; {
	case kind == http2.FrameHeaders && !ends && stream > c.newest:
		if len(c.open) == maxOpenStreams {
			c.open = c.open[1:]
		}
		c.open, c.newest = append(c.open, stream), stream
	case kind == http2.FrameRSTStream:
		c.end(stream)
	case kind == http2.FrameData && ends:
		if wasOpen := c.end(stream); !wasOpen {
			*flags &^= endStream
		}
	}
}

func (c *endOnceConn) end(stream uint32) (wasOpen bool) {
	i, wasOpen := slices.BinarySearch(c.open, stream)
	if wasOpen {
		c.open = slices.Delete(c.open, i, i+1)
	}
	return wasOpen
}
