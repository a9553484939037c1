package pending

import (
	"net"
	"time"
)

// maxRTT is assumed for a client on another host if the system does not report its RTT.
const maxRTT = 500 * time.Millisecond

// AllowForDistance makes a stop wait for two round trips to a client, until cancel is called. A distant client goes on sending
// requests for longer than arrivalWait, because it has not yet heard that it should leave.
func (w *Work) AllowForDistance(client net.Conn) (cancel func() bool) {
	return w.AtStop(func() { time.Sleep(2 * rttOf(client)) })
}

func rttOf(client net.Conn) time.Duration {
	if peer, isTCP := client.RemoteAddr().(*net.TCPAddr); !isTCP || peer.IP.IsLoopback() {
		return 0
	}
	if rtt, known := kernelRTT(client); known {
		return min(rtt, maxRTT)
	}
	return maxRTT
}
