//go:build acceptance && linux

package programs

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/testcert"
)

func TestTraefik(t *testing.T) {
	traefik := setting(t, "QUORUMWISE_TRAEFIK")
	compare(t, program{
		start:         func(in *instance) { startTraefik(in, traefik) },
		stream:        "Watch",
		cutLength:     20 * time.Second,
		failoverLimit: slowFailover,
	})
}

// startTraefik sends requests along a route that the feed changes. The route adds its version as a header,
// which the backend echoes.
func startTraefik(in *instance, traefik string) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("Fed")) }))
	in.Cleanup(backend.Close)

	// Without a default certificate, Traefik generates an RSA key in each reload, which takes longer than a failover.
	cert, err := testcert.Issue(testcert.Request{CommonName: "traefik", Hosts: []string{"localhost"}})
	must(in, err)
	in.put(in.name+"/tls/stores/default/defaultCertificate/certFile", string(cert.CertPEM))
	in.put(in.name+"/tls/stores/default/defaultCertificate/keyFile", string(cert.KeyPEM))

	prefix := in.name + "/http/"
	in.put(prefix+"services/orders/loadBalancer/servers/0/url", backend.URL)
	in.put(prefix+"routers/orders/rule", "PathPrefix(`/`)")
	in.put(prefix+"routers/orders/service", "orders")
	in.put(prefix+"routers/orders/middlewares/0", "stamp")
	in.feed = &feed{key: prefix + "middlewares/stamp/headers/customRequestHeaders/Fed", format: "%d"}
	in.await("the route is complete", func() bool { return in.feed.change(in.Context(), in.admin) })

	address := in.listen(in.name, 8000)
	in.run("traefik.yml", replace(in, recipe(in, "Traefik"), pageGateway, strings.Join(in.endpoints, ", "),
		"rootKey: traefik", "rootKey: "+in.name, "127.0.0.1:8000", address), traefik, "--configFile")
	in.work(reads, func(ctx context.Context) error {
		body, err := request(ctx, http.MethodGet, "http://"+address, "")
		if err != nil {
			return err
		}
		version, err := strconv.ParseInt(body, 10, 64)
		if err == nil {
			in.observe(version)
		}
		return err
	})
	in.startFeed(reloadInterval)
}
