package endpoint

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// ConnectParams returns the reconnection backoff for members and shims. With gRPC's defaults, a
// member that has recovered could stay out of use for two minutes.
func ConnectParams() grpc.ConnectParams {
	return grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
		// This is the default of gRPC. It includes the name lookup, in which a dead DNS server costs 5 s.
		MinConnectTimeout: 20 * time.Second,
	}
}
