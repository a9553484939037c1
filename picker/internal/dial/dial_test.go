package dial

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// after returns a dialer that takes d to connect, or to fail with err.
func after(d time.Duration, err error) Func {
	return func(ctx context.Context, _ string) (net.Conn, error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(d):
		}
		if err != nil {
			return nil, err
		}
		conn, _ := net.Pipe()
		return conn, nil
	}
}

func TestRedialingOutlastsASlowLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if _, err := after(5*time.Second, nil).Redialing(t.Context(), "a:1"); err != nil || time.Since(began) != 5*time.Second {
			t.Errorf("%v after %v, want a connection after 5s", err, time.Since(began))
		}
	})
}

func TestRedialingNoticesARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		recovering := Func(func(ctx context.Context, address string) (net.Conn, error) {
			if time.Since(began) < 7*time.Second {
				return after(time.Hour, nil)(ctx, address)
			}
			return after(time.Millisecond, nil)(ctx, address)
		})
		if _, err := recovering.Redialing(t.Context(), "a:1"); err != nil || time.Since(began) > 9*time.Second {
			t.Errorf("%v after %v, want a connection within 9s", err, time.Since(began))
		}
	})
}

// setProxy also clears the variables in lower case, which count where those in upper case are empty.
func setProxy(t *testing.T, proxy, exceptions string) {
	t.Setenv("https_proxy", "") // This comes first, because Windows ignores the case.
	t.Setenv("no_proxy", "")
	t.Setenv("HTTPS_PROXY", proxy)
	t.Setenv("NO_PROXY", exceptions)
}

// tunnel connects through a proxy that checks the request and sends the given bytes.
func tunnel(t *testing.T, answer string) (net.Conn, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		r, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil || r.Host != "etcd.test:2379" || r.Header.Get("Proxy-Authorization") != "Basic bWU6c2VjcmV0" {
			t.Errorf("the proxy got %v (%v)", r, err)
		}
		io.WriteString(conn, answer)
	}()
	setProxy(t, "http://me:secret@"+listener.Addr().String(), "other.test")
	return Default(t.Context(), "etcd.test:2379")
}

func TestTunnelKeepsTheMembersFirstBytes(t *testing.T) {
	conn, err := tunnel(t, "HTTP/1.1 200 OK\r\nVia: test\r\n\r\nsettings")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, _ := io.ReadAll(conn); string(got) != "settings" {
		t.Errorf("read %q from the tunnel", got)
	}
}

func TestProxyErrorNamesTheRemedyButNoPassword(t *testing.T) {
	oversized := "HTTP/1.1 200 OK\r\nVia: " + strings.Repeat("x", maxProxyResponse) + "\r\n\r\n"
	for _, answer := range []string{"HTTP/1.1 403 Forbidden\r\n\r\n", "", "SSH-2.0\r\n", oversized} {
		_, err := tunnel(t, answer)
		if err == nil || !strings.Contains(err.Error(), "NO_PROXY") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%.30q: %v", answer, err)
		}
	}
}
