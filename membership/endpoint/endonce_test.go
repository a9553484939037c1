package endpoint

import (
	"bytes"
	"io"
	"net"
	"slices"
	"testing"

	"golang.org/x/net/http2"
)

// chunkedConn returns its data in reads of at most the given size.
type chunkedConn struct {
	net.Conn
	data  io.Reader
	chunk int
}

func (c chunkedConn) Read(p []byte) (int, error) { return c.data.Read(p[:min(len(p), c.chunk)]) }

// filter returns what a server with the given buffer size reads of the frames.
func filter(frames []byte, chunk, buffer int) []byte {
	conn := newEndOnceConn(chunkedConn{data: bytes.NewReader(slices.Concat([]byte(http2.ClientPreface), frames)), chunk: chunk})
	read, _ := io.ReadAll(chunkedConn{data: conn, chunk: buffer})
	return read[len(http2.ClientPreface):]
}

// conversation has the flag END_STREAM on the surplus frames only if endsTwice is set.
func conversation(endsTwice bool) []byte {
	var frames bytes.Buffer
	f := http2.NewFramer(&frames, nil)
	for _, id := range []uint32{1, 3, 5, 7} {
		_ = f.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte("headers"), EndHeaders: true, EndStream: id == 7})
	}
	_ = f.WriteSettingsAck()                                    // Its flag has the same bit.
	_ = f.WriteData(3, true, []byte{0, 0, 0, 0, 1, 0, 0, 0, 3}) // The payload looks like a second end.
	_ = f.WriteRSTStream(5, http2.ErrCodeCancel)
	_ = f.WriteData(1, false, make([]byte, 300))
	_ = f.WriteData(1, true, nil)
	for _, id := range []uint32{1, 3, 5, 7} {
		_ = f.WriteData(id, endsTwice, nil)
	}
	return frames.Bytes()
}

func TestOnlyASecondEndOfAStreamIsCleared(t *testing.T) {
	for chunk := 1; chunk < 500; chunk++ {
		for _, buffer := range []int{1, 5, frameHeaderSize, 4096} {
			if got := filter(conversation(true), chunk, buffer); !bytes.Equal(got, conversation(false)) {
				t.Fatalf("with packets of %d bytes and a buffer of %d, the server reads %v", chunk, buffer, got)
			}
		}
	}
}

func TestStreamsThatTheClientNeverEndsTakeBoundedMemory(t *testing.T) {
	var header bytes.Buffer
	conn, f := newEndOnceConn(nil), http2.NewFramer(&header, nil)
	for i := range uint32(maxOpenStreams + 10) {
		_ = f.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1})
		conn.onHeader(header.Next(frameHeaderSize))
	}
	if len(conn.open) != maxOpenStreams || !conn.end(conn.newest) {
		t.Errorf("%d streams are remembered, want the newest %d", len(conn.open), maxOpenStreams)
	}
}

func FuzzEndOnce(f *testing.F) {
	f.Add(conversation(true), uint8(3))
	f.Fuzz(func(t *testing.T, frames []byte, chunk uint8) {
		got, atOnce := filter(frames, int(chunk)+1, 4096), filter(frames, 4096, 4096)
		if common := min(len(got), len(atOnce)); len(frames)-common >= frameHeaderSize || !bytes.Equal(got[:common], atOnce[:common]) {
			t.Fatalf("the result depends on the packets: %v and %v", got, atOnce)
		}
		for i, b := range got {
			if b != frames[i] && b != frames[i]&^byte(http2.FlagDataEndStream) {
				t.Fatalf("byte %d has changed from %d to %d", i, frames[i], b)
			}
		}
	})
}
