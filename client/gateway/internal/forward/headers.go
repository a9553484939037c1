package forward

import (
	"net/url"
	"strings"

	"google.golang.org/grpc/metadata"
)

// callerHeaders returns the headers of a gRPC or JSON call that belong on our own connection to a member. It changes md.
//
// The picker sends these headers with every request that it makes for the call, such as the transactions of a lock or the
// replacement of a watch stream. So they must describe only the caller, as a token or a trace context does. A header such
// as content-length would be wrong for those requests, and the member would reject them.
//
// gRPC refuses to send some headers that etcd accepts. Such a name is dropped, because it means nothing to etcd. Such a
// value is escaped instead, so that an invalid token remains one, and does not turn into a call without a token.
func callerHeaders(md metadata.MD) metadata.MD {
	for name, values := range md {
		switch {
		case describesTransport(name), strings.ContainsFunc(name, isIllegalInName):
			delete(md, name)
		case !strings.HasSuffix(name, binarySuffix):
			for i, value := range values {
				if strings.ContainsFunc(value, isIllegalInValue) {
					values[i] = url.PathEscape(value)
				}
			}
		}
	}
	return md
}

// binarySuffix marks a header that gRPC sends in base64, so that it can have any value.
const binarySuffix = "-bin"

// describesTransport reports whether a header is about the caller's connection or the encoding of its message. gRPC
// itself replaces the others of that kind: content-type, te, user-agent, grpc-encoding and grpc-timeout.
func describesTransport(name string) bool {
	switch name {
	case "host", "connection", "keep-alive", "proxy-connection", "upgrade", "http2-settings", "expect",
		"content-length", "content-encoding", "content-md5", "content-digest", "transfer-encoding", "trailer",
		"accept-encoding", "grpc-accept-encoding", "grpc-previous-rpc-attempts":
		return true
	}
	return false
}

// These two functions follow the grammar of Custom-Metadata in gRPC's protocol.

func isIllegalInName(r rune) bool {
	isAlphanumeric := 'a' <= r && r <= 'z' || '0' <= r && r <= '9'
	return !isAlphanumeric && !strings.ContainsRune("-_.", r)
}

func isIllegalInValue(r rune) bool { return r < ' ' || r > '~' }
