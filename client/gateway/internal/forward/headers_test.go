package forward

import (
	"reflect"
	"testing"

	"google.golang.org/grpc/metadata"
)

func TestOnlyHeadersAboutTheCallerArePassedOn(t *testing.T) {
	got := callerHeaders(metadata.Pairs(
		"token", "abc.7", "hasleader", "true", "traceparent", "00-1-2-01", "grpc-trace-bin", "\x00\xff", "x_tenant.id", "a b",
		"content-length", "12", "grpc-accept-encoding", "zstd", "keep-alive", "timeout=5", "expect", "100-continue", ":authority", "gateway",
		"x-odd!name", "1", "x-user", "Zoë", "authorization", "abc.7\t",
	))
	want := metadata.Pairs(
		"token", "abc.7", "hasleader", "true", "traceparent", "00-1-2-01", "grpc-trace-bin", "\x00\xff", "x_tenant.id", "a b",
		"x-user", "Zo%C3%AB", "authorization", "abc.7%09",
	)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
