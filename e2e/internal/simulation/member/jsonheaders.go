package member

import (
	"net"
	"net/http"
	"net/url"
	"sync"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
)

// takeMetadataHeaders makes a member's JSON API take headers such as Grpc-Metadata-Hasleader, as the releases of etcd do.
// A simulated member is compiled with our later grpc-gateway, which drops them by default.
func takeMetadataHeaders(server *http.Server) {
	routes := *field[*http.ServeMux](server.Handler, "mux")
	webSockets, pattern := routes.Handler(&http.Request{Method: http.MethodPost, URL: &url.URL{Path: "/v3/"}})
	if pattern != "/v3/" {
		return // The member serves no JSON.
	}
	jsonRoutes := *field[http.Handler](webSockets, "h")
	runtime.WithLegacyHeaderMatching()(jsonRoutes.(*runtime.ServeMux))
}

// preparedListener calls a function before it accepts its first connection. By then, etcd has created its servers, and no
// request uses them yet.
type preparedListener struct {
	net.Listener
	prepare  func()
	prepared sync.Once
}

// Accept implements net.Listener.
func (l *preparedListener) Accept() (net.Conn, error) {
	l.prepared.Do(l.prepare)
	return l.Listener.Accept()
}
