package servershim

import (
	"errors"
	"net"
	"sync"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/connlimit"
)

// servers has one gRPC server for each listener, because credentials belong to a server. They
// share the health state and the connection limit.
type servers map[*grpc.Server]net.Listener

func newServers(open listeners, creds credentials.TransportCredentials, health limitedHealth) servers {
	all := make(servers)
	for _, lis := range open {
		creds, service := creds, healthpb.HealthServer(health)
		if lis.address.plainText {
			creds, service = insecure.NewCredentials(), undrainableHealth{health}
		}
		server := newServer(grpc.Creds(creds))
		healthpb.RegisterHealthServer(server, service)
		all[server] = connlimit.Paced{Listener: health.connections.Limit(lis)}
	}
	return all
}

// serve returns when all servers have stopped. The failure of one stops the others.
func (all servers) serve() error {
	var running errgroup.Group
	for server, lis := range all {
		running.Go(func() error {
			err := server.Serve(lis)
			if errors.Is(err, grpc.ErrServerStopped) {
				return nil // The shim was told to stop before this server had started.
			}
			if err != nil {
				all.stop()
			}
			return err
		})
	}
	return running.Wait()
}

func (all servers) stop() {
	for server := range all {
		server.Stop()
	}
}

func (all servers) stopGracefully() {
	var stopping sync.WaitGroup
	for server := range all {
		stopping.Go(server.GracefulStop)
	}
	stopping.Wait()
}

// undrainableHealth serves an address that is exempt from TLS. A drain there would bypass the
// checks of client certificates.
type undrainableHealth struct{ limitedHealth }

func (h undrainableHealth) Watch(req *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	if req.GetService() == healthsvc.Drain {
		return status.Error(codes.PermissionDenied, "this plain-text address of the shim accepts no drain: give the member's https URL in --endpoints")
	}
	return h.limitedHealth.Watch(req, stream)
}
