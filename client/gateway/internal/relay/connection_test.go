package relay

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"
)

func TestPumpCopiesAndCountsEveryByte(t *testing.T) {
	for _, size := range []int{0, 1, idleBufferSize, idleBufferSize + 1, idleBufferSize + busyBufferSize, 3*busyBufferSize + 7} {
		data := make([]byte, size)
		rand.NewChaCha8([32]byte{}).Read(data)
		for _, src := range []io.Reader{bytes.NewReader(data), iotest.HalfReader(bytes.NewReader(data)), iotest.DataErrReader(bytes.NewReader(data))} {
			var dst bytes.Buffer
			counted := 0
			pump(&dst, src, func(n int) { counted += n })
			if !bytes.Equal(dst.Bytes(), data) || counted != size {
				t.Errorf("%d bytes from %T: copied %d, counted %d", size, src, dst.Len(), counted)
			}
		}
	}
}

func TestFrequentMessagesAreNoLongerSplit(t *testing.T) {
	var messages []io.Reader
	for range 200 {
		messages = append(messages, bytes.NewReader(make([]byte, 3000)))
	}
	writes := 0
	pump(io.Discard, io.MultiReader(messages...), func(int) { writes++ })
	if want := 200 + growAfterOverflows; writes != want {
		t.Errorf("%d writes, want %d", writes, want)
	}
}

func TestOnlyLargeResponsesAreDownloads(t *testing.T) {
	for _, tt := range []struct {
		name           string
		sent, received int
		want           bool
	}{
		{"pings", 17, 17, false},
		{"serializable reads", 60, 500, false},
		{"a snapshot with window updates", 50, 16 << 10, true},
	} {
		var meter downloadMeter
		meter.sent(1 << 20) // An earlier upload must not hide a download.
		for range 100 {
			meter.sent(tt.sent)
			meter.received(tt.received)
		}
		if got := !meter.lastProgress().IsZero(); got != tt.want {
			t.Errorf("%s: download is %v, want %v", tt.name, got, tt.want)
		}
	}
}
