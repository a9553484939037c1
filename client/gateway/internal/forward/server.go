package forward

import (
	"net"
	"net/http"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/quorumwise/quorumwise/client/gateway/internal/pending"
)

// anyPings lets clients ping as often as they like. etcd's own limit is a setting that we cannot see, and its TLS port
// has none. A MinTime of zero would mean gRPC's default of five minutes.
var anyPings = keepalive.EnforcementPolicy{MinTime: time.Nanosecond, PermitWithoutStream: true}

// Server takes calls in three ways: on connections of gRPC's own transport, as requests of an HTTP/2 server, and
// from within the process ([Server.Local]). All connections must have been wrapped by [Server.Count].
type Server struct {
	config Config
	native *grpc.Server
	// overHTTP is a second server because a graceful stop would end its calls at once. The HTTP server drains them.
	overHTTP *grpc.Server
	tokens   tokenIndex
}

// NewServer returns a server that has to be stopped.
func NewServer(c Config) *Server {
	c.work, c.health, c.spent = pending.New(), &healthMonitor{channel: c.Channel}, &spentPool{}
	c.maxUnreadBytes = maxUnreadBytes
	c.largeRequestWarning = &rate.Sometimes{Interval: time.Minute}
	s := &Server{config: c}
	common := []grpc.ServerOption{
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			name, _ := grpc.MethodFromServerStream(stream)
			return s.config.handle(stream, name)
		}),
		grpc.ForceServerCodecV2(codec{}),
		grpc.MaxRecvMsgSize(c.MaxRequestBytes),
	}
	s.overHTTP = grpc.NewServer(common...)
	s.native = grpc.NewServer(append(common,
		grpc.MaxHeaderListSize(MaxHeaderBytes),
		grpc.MaxConcurrentStreams(MaxStreams),
		grpc.KeepaliveEnforcementPolicy(anyPings),
		grpc.StaticStreamWindowSize(StreamWindow), grpc.StaticConnWindowSize(ConnWindow),
		grpc.ReadBufferSize(readBuffer), grpc.WriteBufferSize(writeBuffer),
		grpc.NumStreamWorkers(workers),
	)...)
	return s
}

// Serve speaks gRPC on the connections of a listener, until the server is stopped.
func (s *Server) Serve(lis net.Listener) error { return s.native.Serve(lis) }

// ServeHTTP forwards a gRPC call that an HTTP/2 server has received.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.overHTTP.ServeHTTP(w, r)
}

// Work returns the count of what a stop has to wait for.
func (s *Server) Work() *pending.Work { return s.config.work }

// Drain tells the clients of [Server.Serve] to leave, and waits for their calls to end.
func (s *Server) Drain() { s.native.GracefulStop() }

// Stop ends all calls from the network.
func (s *Server) Stop() {
	s.native.Stop()
	s.overHTTP.Stop()
}
