package healthsvc

import (
	"context"
	"maps"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"
)

// Intercept returns options for [grpc.NewServer] that add this package's services to a server that already has a
// health service, as etcd does. The existing service still handles all other names, including the empty name.
func (s *Server) Intercept() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(s.unary), grpc.ChainStreamInterceptor(s.stream)}
}

func (s *Server) unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	switch req := req.(type) {
	case *healthpb.HealthCheckRequest:
		if known(req.GetService()) {
			return s.Check(ctx, req)
		}
	case *healthpb.HealthListRequest:
		theirs, err := next(ctx, req)
		list, ok := theirs.(*healthpb.HealthListResponse)
		ours, stopped := s.List(ctx, req)
		if err != nil || !ok || stopped != nil {
			return theirs, err
		}
		delete(ours.Statuses, "")
		maps.Copy(ours.Statuses, list.GetStatuses())
		return ours, nil
	}
	return next(ctx, req)
}

func (s *Server) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if info.FullMethod != healthpb.Health_Watch_FullMethodName {
		return next(srv, stream)
	}
	req := new(healthpb.HealthCheckRequest) // has to be read to know whose it is
	if err := stream.RecvMsg(req); err != nil {
		return err
	}
	if !known(req.GetService()) {
		return next(srv, &unread{stream, req})
	}
	return s.Watch(req, &grpc.GenericServerStream[healthpb.HealthCheckRequest, healthpb.HealthCheckResponse]{ServerStream: stream})
}

// unread is a stream whose one request has been read, and is read again.
type unread struct {
	grpc.ServerStream
	req *healthpb.HealthCheckRequest
}

func (u *unread) RecvMsg(m any) error {
	proto.Merge(m.(proto.Message), u.req)
	return nil
}
