package relay

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/client/gateway/internal/testdns"
	"github.com/quorumwise/quorumwise/membership/endpoint"
	"github.com/quorumwise/quorumwise/prober"
)

func TestMain(m *testing.M) {
	testdns.Install()
	os.Exit(m.Run())
}

// While all members are down each is dialled ten times a second, and not ten times for every client that waits.
func TestManyWaitForAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		r := New(Config{})
		r.view.Members = []prober.Member{{Endpoint: "a"}}
		r.config.Dial = func(context.Context, string) (net.Conn, error) {
			dials.Add(1)
			return nil, io.ErrClosedPipe
		}
		var waiting sync.WaitGroup
		for range 400 {
			waiting.Go(func() { r.connect(t.Context(), nil, nil) })
			time.Sleep(time.Millisecond)
		}
		waiting.Wait()
		if n := dials.Load(); n < 100 || n > 1000 {
			t.Errorf("%d dials in 20 s, want 10 a second", n)
		}
	})
}

func TestSharedEndpointIsTheLastResort(t *testing.T) {
	r := New(Config{Prefer: Leader})
	r.view = View{Members: membersIn("hh"), Shared: []string{"shared"}}
	var dialled []string
	r.config.Dial = func(_ context.Context, address string) (net.Conn, error) {
		dialled = append(dialled, address)
		switch address {
		case "b":
			r.view.Members = membersIn("hu") // It is ejected during the dial.
		case "a":
			return nil, net.ErrClosed
		}
		conn, _ := net.Pipe()
		return conn, nil
	}
	if _, err := r.tryEachMember(t.Context(), nil, nil); err != nil || !slices.Equal(dialled, []string{"b", "a", "shared"}) {
		t.Errorf("dialled %v: %v", dialled, err)
	}
}

func TestAddressOfANameInNoProxyIsRelayedWithoutTheProxy(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "proxy.test:3128")
	t.Setenv("NO_PROXY", "near.test")
	var proxied []string
	r := New(Config{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		if endpoint.Proxy(ctx, address) != nil {
			proxied = append(proxied, address)
		}
		return nil, net.ErrClosed
	}})
	const near, far = "192.0.2.1:2379", "192.0.2.2:2379"
	r.SetView(View{Shared: []string{near, far}, ServerNames: map[string]string{near: "near.test:2379", far: "far.test:2379"}})
	r.tryEachMember(t.Context(), nil, nil)
	if len(proxied) != 1 || proxied[0] != far {
		t.Errorf("%v have a proxy, want only %s", proxied, far)
	}
}
