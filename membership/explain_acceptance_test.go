//go:build acceptance

package membership

import (
	"net"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// This test needs real time, because it is about the errors with which a real socket times out.

func TestExplainAFrozenServer(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // It accepts connections and answers nothing, as a stopped process does.
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	for name, creds := range map[string]credentials.TransportCredentials{"plain text": insecure.NewCredentials(), "TLS": credentials.NewTLS(nil)} {
		if err := connectionError(t, frozen, creds, 100*time.Millisecond); Explain(err) != NoAnswer {
			t.Errorf("%s: %q (%v), want %q", name, Explain(err), err, NoAnswer)
		}
	}
}
