package mux

import (
	"bytes"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/quorumwise/quorumwise/client/gateway/internal/forward"
)

const (
	// FirstRequestWait is short of the time after which clients miss the acknowledgement of their settings.
	FirstRequestWait = 5 * time.Second
	// maxSniffedBytes is twice the data that flow control lets a client send before it has a server's settings.
	maxSniffedBytes = 128 << 10
	// These are the initial values of HTTP/2 (RFC 9113, section 6.5.2).
	initialHeaderTableSize, initialMaxFrameSize = 4 << 10, 16 << 10
)

type requestKind int

const (
	noRequest requestKind = iota
	grpcRequest
	otherRequest
)

// opening is how a client has begun an HTTP/2 connection with TLS.
type opening struct {
	offersHTTP1  bool // in ALPN
	setsPush     bool // Its settings mention server push.
	acknowledged bool // It has acknowledged our settings.
	pinged       bool
	first        requestKind
}

// protocol leaves a connection to gRPC's own transport only if its client is unlikely to send anything but gRPC. That
// transport is the fastest, but answers other requests with status 415. net/http serves both kinds, as on etcd's TLS port.
//
// ALPN cannot tell gRPC from JSON, because the gateway selects h2 whenever a client offers it, as etcd does. So the first
// request decides. A connection that begins with a ping, or is idle for [FirstRequestWait], has none to go by. It goes to
// net/http if its client has offered http/1.1, and otherwise to gRPC.
func (o opening) protocol() Protocol {
	switch {
	case o.first == otherRequest:
		return HTTP
	case !o.offersHTTP1:
		// gRPC libraries offer only h2, and may connect long before their first call.
		return GRPC
	case o.first == grpcRequest && !o.setsPush:
		// grpc-go also offers http/1.1 if it shares its TLS settings with net/http. HTTP libraries and proxies turn push off.
		return GRPC
	default:
		return HTTP
	}
}

// isComplete does not let a keepalive ping wait for its answer until the first request.
func (o opening) isComplete() bool { return o.acknowledged && (o.first != noRequest || o.pinged) }

// read starts behind the preface, and returns the frames that the server has to read first.
//
// gRPC clients send no request before they have a server's settings, so it sends some. The server then sends
// its own, which a client takes for an update. The server must not see the acknowledgement of ours.
//
// Ours have the one setting that an update must not change (RFC 9218, section 2.1), and that net/http sends from Go 1.27 on.
// nghttp2, which curl uses, would otherwise close the connection.
func (o *opening) read(conn net.Conn) ([]byte, error) {
	_ = conn.SetReadDeadline(time.Now().Add(FirstRequestWait))
	var frames bytes.Buffer
	framer := http2.NewFramer(conn, io.TeeReader(io.LimitReader(conn, maxSniffedBytes), &frames))
	framer.SetMaxReadFrameSize(initialMaxFrameSize)
	framer.ReadMetaHeaders, framer.MaxHeaderListSize = hpack.NewDecoder(initialHeaderTableSize, nil), forward.MaxHeaderBytes
	if err := framer.WriteSettings(http2.Setting{ID: http2.SettingNoRFC7540Priorities, Val: 1}); err != nil {
		return nil, err
	}
	for !o.isComplete() {
		before := frames.Len()
		frame, err := framer.ReadFrame()
		if err != nil {
			break // Unless it is the timeout or our limit, the server meets the same error, and answers it.
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if frame.IsAck() {
				frames.Truncate(before)
				o.acknowledged = true
			} else if _, ok := frame.Value(http2.SettingEnablePush); ok {
				o.setsPush = true
			}
		case *http2.PingFrame:
			o.pinged = true
		case *http2.MetaHeadersFrame:
			if o.first == noRequest {
				o.first = kindOf(frame)
			}
		}
	}
	return frames.Bytes(), nil
}

// kindOf leaves headers beyond the limit to the gRPC server, which refuses them.
func kindOf(request *http2.MetaHeadersFrame) requestKind {
	announcesGRPC := func(h hpack.HeaderField) bool { return h.Name == "content-type" && IsGRPC(h.Value) }
	if request.Truncated || slices.ContainsFunc(request.Fields, announcesGRPC) {
		return grpcRequest
	}
	return otherRequest
}

// IsGRPC reports whether a content type is that of a gRPC call.
func IsGRPC(contentType string) bool { return strings.HasPrefix(contentType, "application/grpc") }
