package conns

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
)

// callDirectly lets f make calls on one data connection, which is given by its readyPicker. The calls bypass the routing
// and all interceptors, so the application does not see them.
func callDirectly(ready balancer.Picker, f func(grpc.ClientConnInterface)) {
	ready.(*readyPicker).of.callDirectly(f)
}

func (s *subConn) callDirectly(f func(grpc.ClientConnInterface)) {
	producer, release := s.sub.GetOrBuildProducer(connProducer{})
	defer release()
	f(producer.(grpc.ClientConnInterface))
}

// connProducer is a producer that is nothing but the connection. A producer is gRPC's only way for a balancer to make
// calls on one particular subchannel.
type connProducer struct{}

// Build implements balancer.ProducerBuilder.
func (connProducer) Build(conn any) (balancer.Producer, func()) { return conn, func() {} }
