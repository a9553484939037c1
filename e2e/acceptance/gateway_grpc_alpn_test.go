//go:build acceptance

package acceptance

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// alpnClient is an HTTP client that offers exactly the given protocols, and speaks the one that the server selects.
type alpnClient struct {
	*testing.T
	address   string
	transport *http.Transport
}

func newALPNClient(t *testing.T, address string, config *tls.Config, offer []string) alpnClient {
	dialer := &tls.Dialer{Config: config.Clone()}
	dialer.Config.NextProtos = offer
	transport := &http.Transport{ForceAttemptHTTP2: true, DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, network, address)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return alpnClient{t, address, transport}
}

func (c alpnClient) send(method, path, contentType string, body []byte) *http.Response {
	c.Helper()
	request, err := http.NewRequestWithContext(harnessContext(c.T, setupTimeout), method, "https://"+c.address+path, bytes.NewReader(body))
	must(c, err)
	request.Header.Set("Content-Type", contentType)
	response, err := c.transport.RoundTrip(request)
	must(c, err)
	c.Cleanup(func() { response.Body.Close() })
	return response
}

func (c alpnClient) expect(response *http.Response, want string) {
	c.Helper()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || !bytes.Contains(body, []byte(want)) {
		c.Errorf("%s: got %s %q, %v; want %q", response.Request.URL.Path, response.Status, body, err, want)
	}
}

// usesJSON checks the health, and watches a put.
func (c alpnClient) usesJSON() {
	c.expect(c.send(http.MethodGet, "/health", "", nil), `"health":"true"`)
	watch := bufio.NewReader(c.send(http.MethodPost, "/v3/watch", "application/json", []byte(`{"create_request": `+jsonKey+`}`)).Body)
	expectLine := func(want string) {
		if line, err := watch.ReadString('\n'); !strings.Contains(line, want) {
			c.Fatalf("the watch says %q, %v; want %q", line, err, want)
		}
	}
	expectLine("created")
	c.expect(c.send(http.MethodPost, "/v3/kv/put", "application/json", []byte(jsonKey)), "revision")
	expectLine("events")
}

// usesGRPC lists the members, which must show the given URL.
func (c alpnClient) usesGRPC(wantURL string) {
	request, err := proto.Marshal(&pb.MemberListRequest{Linearizable: true})
	must(c, err)
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))), request...)
	response := c.send(http.MethodPost, pb.Cluster_MemberList_FullMethodName, "application/grpc", frame)
	if c.expect(response, wantURL); !c.Failed() && response.Trailer.Get("Grpc-Status") != "0" {
		c.Errorf("the trailers are %v", response.Trailer)
	}
}

// Each case runs against a member too, to show that the gateway has to serve it.
func TestGRPCGatewayServesWhatEtcdServesOverTLS(t *testing.T) {
	t.Parallel()
	const advertised = "https://gateway.test:23790"
	front := newGatewayTLS(t)
	flags := slices.Concat(front.serverFlags, []string{"--cert=", "--key=", "--advertise-client-url", advertised})
	secure := start(t, cluster.Config{Members: 1, TLS: true, EtcdFlags: []string{"--client-cert-auth=false", "--trusted-ca-file="}})
	ofEtcd, err := secure.Certs().Config()
	must(t, err)
	for name, server := range map[string]struct {
		address, url string
		config       *tls.Config
	}{
		"etcd":             {strings.TrimPrefix(secure.Members()[0].Endpoint(), "https://"), "https://", ofEtcd},
		"gateway to TLS":   {grpcGatewayStart(t, secure, flags...).address, advertised, front.anonymous},
		"gateway to plain": {grpcGatewayStart(t, start(t, cluster.Config{Members: 1}), flags...).address, advertised, front.anonymous},
	} {
		for _, offer := range [][]string{nil, {"http/1.1"}, {"h2"}, {"h2", "http/1.1"}, {"http/1.1", "h2"}} {
			run := func(what string, test func(alpnClient)) {
				t.Run(fmt.Sprint(name, "/", offer, "/", what), func(t *testing.T) { test(newALPNClient(t, server.address, server.config, offer)) })
			}
			run("JSON", alpnClient.usesJSON)
			run("grpc-go", func(c alpnClient) {
				config := server.config.Clone()
				config.NextProtos = offer // grpc-go adds h2.
				conn, ctx := rawDial(c.T, server.address, config), harnessContext(c.T, setupTimeout)
				watch := openRawWatchWith(ctx, c.T, conn, &pb.WatchCreateRequest{Key: []byte("key")})
				watch.expectCreated(0)
				must(c, rawPut(ctx, conn, "key"))
				if r := watch.next(); len(r.Events) != 1 {
					c.Errorf("got %v, want the event", r)
				}
				expectError(c.T, "a put without a key", rawPut(ctx, conn, ""), rpctypes.ErrGRPCEmptyKey)
			})
			if !slices.Contains(offer, "h2") {
				continue
			}
			run("gRPC", func(c alpnClient) { c.usesGRPC(server.url) })
			run("JSON then gRPC", func(c alpnClient) { c.usesJSON(); c.usesGRPC(server.url) })
			if len(offer) > 1 {
				run("gRPC then JSON", func(c alpnClient) { c.usesGRPC(server.url); c.usesJSON() })
			}
		}
	}
}
