package memory

import (
	"testing"
	"time"
)

func TestStreamWaitsForItsLastMessageOnlyIfItsClientHoldsMuch(t *testing.T) {
	for size, want := range map[Bytes]time.Duration{1 << 20: 0, testLimit / sharePart: time.Second} {
		playWith(t, ofStreams, func(s *story) {
			held, began := s.Charge(s.connect(), size), time.Now()
			time.AfterFunc(time.Second, held.Release)
			held.AwaitRelease(s.Context())
			if waited := time.Since(began); waited != want {
				s.Errorf("with %d bytes held, it has waited %v, want %v", size, waited, want)
			}
		})
	}
}
