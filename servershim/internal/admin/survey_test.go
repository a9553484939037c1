package admin

import (
	"net"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

func listen(t *testing.T) (net.Listener, endpoint.Endpoint) {
	lis, err := net.Listen("tcp", "127.0.0.1:"+testport.Free(t)) // No other test gets the port when the listener is closed.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lis.Close() })
	return lis, endpoints(t, lis.Addr().String())[0]
}

func newClient(shimPort string, list ...endpoint.Endpoint) *Client {
	return &Client{config: Config{Endpoints: list, ShimPort: shimPort, Dialer: connect.Dialer{Timeout: time.Hour}, Timeout: time.Hour}}
}

func TestShimOnASharedHostNeedsAMemberID(t *testing.T) {
	c := newClient("", endpoints(t, "a:2379,http://a:22379,b:2379")...)
	for i, want := range []bool{false, false, true} {
		if e := c.config.Endpoints[i]; c.ownsShim(e, 0, 1) != want {
			t.Errorf("%s: want %v", e, want)
		}
	}
}

func TestRemoteClientURLIsPreferred(t *testing.T) {
	for urls, want := range map[string]string{
		"http://127.0.0.1:2379 http://10.0.0.1:2379":         "10.0.0.1",
		"http://[::1]:2379,localhost,0.0.0.0,unix:s,m1:2379": "m1",
		"http://127.0.0.1:2379":                              "127.0.0.1",
		"":                                                   "",
	} {
		if got := preferRemote(endpoints(t, urls)); got.Host != want {
			t.Errorf("%q: %q, want %q", urls, got, want)
		}
	}
}
