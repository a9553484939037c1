package connlimit

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// However fast a client sends, and whether it reads or not, there is CPU left for the quorum checks.
func TestAClientIsReadAtABoundedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		go func() {
			there.Write(make([]byte, readBurst+10*readRate))
			there.Close()
		}()
		began := time.Now()
		n, err := io.Copy(io.Discard, newPacedConn(here))
		if took := time.Since(began); err != nil || took.Round(time.Second) != 10*time.Second {
			t.Errorf("%d bytes in %v, %v", n, took, err)
		}
	})
}
