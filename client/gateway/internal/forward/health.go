package forward

import (
	"context"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// In gRPC's health service, the empty service name stands for the whole server, and a client with healthCheckConfig makes
// no call while that is NOT_SERVING. A member can say so while it is defragmented, so one member's answer must not pass for
// the gateway's. All other service names are forwarded like any unknown method.

// checkServing returns SERVING if any member does. The picker asks all members when it sees this decoded request.
func checkServing(ctx context.Context, channel grpc.ClientConnInterface) (*healthpb.HealthCheckResponse, error) {
	return healthpb.NewHealthClient(channel).Check(ctx, &healthpb.HealthCheckRequest{})
}

func (c *Config) forwardHealthCheck(ctx context.Context, s grpc.ServerStream) error {
	if peeked := peek(s); !peeked.asksForWholeServer() {
		return c.forwardStream(ctx, peeked, healthpb.Health_Check_FullMethodName, &rawStream)
	}
	response, err := checkServing(ctx, c.Channel)
	if err != nil {
		return err
	}
	return s.SendMsg(response)
}

// forwardHealthWatch also forwards the empty name if the members refuse the monitor's checks. They may have no health
// service, or a proxy in front of them may require the caller's headers.
func (c *Config) forwardHealthWatch(ctx context.Context, s grpc.ServerStream) error {
	peeked := peek(s)
	if peeked.asksForWholeServer() && !requiresLeader(s) {
		if err := c.health.watch(s); err != errChecksRefused {
			return err
		}
	}
	return c.forwardStream(ctx, peeked, healthpb.Health_Watch_FullMethodName, &rawStream)
}

// requiresLeader reports whether the caller wants its stream to end without a leader, which only a member does for it.
// The streams that gRPC opens for healthCheckConfig have no such header.
func requiresLeader(s grpc.ServerStream) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(s.Context(), rpctypes.MetadataRequireLeaderKey), rpctypes.MetadataHasLeader)
}

// forwardHealthList returns the list of one member, with the gateway's status for the empty name.
func (c *Config) forwardHealthList(ctx context.Context, s grpc.ServerStream) error {
	list := &healthpb.HealthListResponse{}
	if err := c.invoke(ctx, s, healthpb.Health_List_FullMethodName, &rawRequest{}, list); err != nil {
		return err
	}
	if ofMember, isListed := list.GetStatuses()[""]; isListed && ofMember.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		ofGateway, err := checkServing(ctx, c.Channel)
		if err != nil {
			return err
		}
		list.Statuses[""] = ofGateway
	}
	return s.SendMsg(list)
}

// peekedStream is a stream of raw requests whose first RecvMsg has been made ahead of time.
type peekedStream struct {
	grpc.ServerStream
	first *rawRequest // It is nil once RecvMsg has returned it.
	err   error
}

func peek(s grpc.ServerStream) *peekedStream {
	first := &rawRequest{}
	return &peekedStream{ServerStream: s, first: first, err: s.RecvMsg(first)}
}

// asksForWholeServer is false for a missing or malformed request, which thus gets a member's own error.
func (s *peekedStream) asksForWholeServer() bool {
	var request healthpb.HealthCheckRequest
	return s.err == nil && proto.Unmarshal(s.first.data, &request) == nil && request.GetService() == ""
}

// RecvMsg implements grpc.ServerStream.
func (s *peekedStream) RecvMsg(m message) error {
	if s.first == nil {
		return s.ServerStream.RecvMsg(m)
	}
	*m.(*rawRequest), s.first = *s.first, nil
	return s.err
}
