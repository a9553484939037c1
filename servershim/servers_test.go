package servershim

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
)

// A signal just after the start can stop the servers before they serve.
func TestStopBeforeServingIsNoError(t *testing.T) {
	all := servers{grpc.NewServer(): bufconn.Listen(1)}
	all.stopGracefully()
	if err := all.serve(); err != nil {
		t.Error(err)
	}
}
