package pending

import (
	"context"
	"net"
	"time"
)

// These bound the time for the last requests of a client that is not on loopback. The lower bound is for a proxy, which
// hides a part of the distance. The upper one also applies if the system does not report the RTT.
const minRemoteWait, maxRemoteWait = 100 * time.Millisecond, time.Second

// AllowForDistance makes a stop wait for two round trips to a client, until cancel is called. A distant client goes on sending
// requests for longer than arrivalWait, because it has not yet heard that it should leave.
func (w *Work) AllowForDistance(client net.Conn) (cancel func() bool) {
	return context.AfterFunc(w.stopping, func() {
		w.distantClients.Add(1)
		defer w.distantClients.Add(-1)
		time.Sleep(waitFor(client))
	})
}

func waitFor(client net.Conn) time.Duration {
	peer, isTCP := client.RemoteAddr().(*net.TCPAddr)
	if !isTCP {
		return minRemoteWait
	}
	if peer.IP.IsLoopback() {
		return 0
	}
	if rtt, known := kernelRTT(client); known {
		return min(max(2*rtt, minRemoteWait), maxRemoteWait)
	}
	return maxRemoteWait
}
