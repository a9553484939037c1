package gateway

import (
	"net/http"
	"net/url"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

const foreignOriginRefusal = "quorumwise: the gateway refuses a request with a foreign Origin, because --lend-certificate would lend " +
	"the certificate to a web page: send no Origin, or require client certificates with --trusted-ca-file"

// hasForeignOrigin reports whether a request may come from a web page, for which a browser on this host reaches loopback.
//
// Some programs, such as Python's websocket-client, send the URL that they dial as their origin. That passes only if it is
// local, because the owner of any other name can serve a page under it, and then point the name at loopback.
func hasForeignOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return false
	}
	isOwn := origin == "http://"+r.Host || origin == "https://"+r.Host
	dialed := endpoint.Endpoint{Host: (&url.URL{Host: r.Host}).Hostname()}
	return !isOwn || !dialed.IsLocal()
}
