package relay

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/iotest"
)

// recordedClient has reached the gateway at 127.0.0.1, and panics if anything is written to it.
type recordedClient struct {
	net.Conn
	sent io.Reader
}

func (c recordedClient) Read(p []byte) (int, error) { return c.sent.Read(p) }
func (recordedClient) LocalAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 23790}
}

func clientHello(host string) []byte {
	client, server := net.Pipe()
	defer server.Close()
	go tls.Client(client, &tls.Config{ServerName: host}).Handshake()
	hello := make([]byte, 1<<14)
	n, _ := server.Read(hello)
	return hello[:n]
}

func TestHelloTellsTheDialledHost(t *testing.T) {
	for want, sent := range map[string][]byte{"etcd.test": clientHello("etcd.test"), "127.0.0.1": clientHello("127.0.0.1"), "": []byte("GET /health")} {
		if got := forwardHello(io.Discard, recordedClient{sent: iotest.OneByteReader(bytes.NewReader(sent))}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func FuzzHelloIsForwardedUnchanged(f *testing.F) {
	f.Add(append(clientHello("etcd.test"), "more"...))
	f.Add(clientHello("etcd.test")[:100])
	f.Add([]byte("PRI"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		var member bytes.Buffer
		client := recordedClient{sent: bytes.NewReader(sent)}
		forwardHello(&member, client)
		if pump(&member, client, func(int) {}); !bytes.Equal(member.Bytes(), sent) {
			t.Errorf("the member got %q", member.Bytes())
		}
	})
}
