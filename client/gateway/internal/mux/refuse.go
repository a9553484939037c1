package mux

import (
	"io"
	"net"
	"time"

	"golang.org/x/net/http2"
)

// goAwayWait is how long a refused client has to read its GOAWAY and hang up.
const goAwayWait = time.Second

// Refuse closes a gRPC connection that [Sniff] has returned, in a way that fails no call which waits for a connection.
//
// A client that has had our settings may have sent calls already. A GOAWAY tells it that none was processed, so gRPC sends
// them again on its next connection.
func Refuse(conn net.Conn) {
	defer conn.Close()
	if !conn.(*sniffedConn).hasSettings {
		return
	}
	_ = conn.SetDeadline(time.Now().Add(goAwayWait))
	if http2.NewFramer(conn, nil).WriteGoAway(0, http2.ErrCodeNo, nil) == nil {
		_, _ = io.Copy(io.Discard, conn) // Closing a socket with unread data resets it, which can discard the GOAWAY.
	}
}
