package mux

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

func TestFirstRequestTellsTheProtocol(t *testing.T) {
	request := func(contentType string) func(*http2.Framer) {
		return func(f *http2.Framer) {
			const contentTypeByIndex = "\x0f\x10" // RFC 7541, section 6.2.2
			block := append(append([]byte(contentTypeByIndex), byte(len(contentType))), contentType...)
			f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block, EndHeaders: true})
			f.WriteSettingsAck()
		}
	}
	withoutPush := func(send func(*http2.Framer)) func(*http2.Framer) {
		return func(f *http2.Framer) {
			f.WriteSettings(http2.Setting{ID: http2.SettingEnablePush})
			send(f)
		}
	}
	idle := func(f *http2.Framer) { f.WriteSettingsAck() }
	for name, tt := range map[string]struct {
		offersHTTP1 bool
		send        func(*http2.Framer)
		want        Protocol
		takes       time.Duration
	}{
		"gRPC library":                 {false, withoutPush(request("application/grpc+proto")), GRPC, 0},
		"idle gRPC library":            {false, idle, GRPC, FirstRequestWait},
		"keepalive":                    {false, func(f *http2.Framer) { f.WritePing(false, [8]byte{}); idle(f) }, GRPC, 0},
		"grpc-go with shared settings": {true, request("application/grpc"), GRPC, 0},
		"gRPC from an HTTP library":    {true, withoutPush(request("application/grpc")), HTTP, 0},
		"idle browser":                 {true, idle, HTTP, FirstRequestWait},
		"JSON with only h2":            {false, request("application/json"), HTTP, 0},
		"JSON from curl":               {true, withoutPush(request("application/json")), HTTP, 0},
		"no end of other frames": {false, func(f *http2.Framer) {
			for f.WriteWindowUpdate(0, 1) == nil {
			}
		}, GRPC, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			defer server.Close()
			go io.Copy(io.Discard, client)
			go tt.send(http2.NewFramer(client, nil))
			began, o := time.Now(), opening{offersHTTP1: tt.offersHTTP1}
			frames, err := o.read(server)
			if got := o.protocol(); got != tt.want || err != nil || time.Since(began) != tt.takes || len(frames) > maxSniffedBytes {
				t.Errorf("%s: protocol %d (%v) after %v and %d bytes, want %d after %v", name, got, err, time.Since(began), len(frames), tt.want, tt.takes)
			}
		})
	}
}
