//go:build acceptance

package acceptance

import (
	"bytes"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// endRequestTwice makes a call whose response has to wait for flow control, and then repeats the end of its request.
// The server must still answer a ping after that.
func endRequestTwice(t *testing.T, address string) {
	conn, err := dialTCP(t.Context(), address)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(setupTimeout)))
	_, err = conn.Write([]byte(http2.ClientPreface))
	must(t, err)
	var headers bytes.Buffer
	encoder := hpack.NewEncoder(&headers)
	for _, field := range []hpack.HeaderField{
		{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "http"}, {Name: ":authority", Value: address},
		{Name: ":path", Value: healthpb.Health_Check_FullMethodName}, {Name: "content-type", Value: "application/grpc"},
	} {
		must(t, encoder.WriteField(field))
	}
	f, emptyMessage := http2.NewFramer(conn, conn), make([]byte, 5)
	must(t, f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0}))
	must(t, f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: headers.Bytes(), EndHeaders: true}))
	must(t, f.WriteData(1, true, emptyMessage))
	time.Sleep(time.Second)
	must(t, f.WriteData(1, true, nil))
	must(t, f.WritePing(false, [8]byte{}))
	for {
		frame, err := f.ReadFrame()
		must(t, err)
		if ping, isPing := frame.(*http2.PingFrame); isPing && ping.IsAck() {
			return
		}
	}
}

func TestRequestThatEndsTwiceCrashesNoServer(t *testing.T) {
	t.Parallel()
	t.Run("gateway", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			endRequestTwice(t, grpcGatewayStart(t, start(t, cluster.Config{Members: 1})).address)
		})
	})
	t.Run("shim", func(t *testing.T) {
		simulate(t, func(t *testing.T) {
			c := start(t, cluster.Config{Members: 1, Shims: 1})
			shimAwait(t, c, c.Members()[0], "it serves", shimServes)
			endRequestTwice(t, c.Members()[0].ShimAddress())
		})
	})
}
