package forward

import (
	"context"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

var bothWays = &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}

func (c *Config) forwardStream(ctx context.Context, client grpc.ServerStream, name string, m *method) error {
	isRead := name == pb.KV_RangeStream_FullMethodName
	if isRead && c.isTooFarBehind(ctx) {
		return errTooMuchUnread
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	member, err := c.openStream(ctx, name)
	if err != nil {
		return err
	}
	go c.forwardRequests(client, member, m) // It can end only after the handler, which closes the client's stream.
	var responder latestMember
	for {
		response := m.newResponse()
		err := member.RecvMsg(response)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if isRead && c.isTooFarBehind(ctx) {
			return errTooMuchUnread
		}
		responder.sign(response)
		if err := c.send(client, response); err != nil {
			return err
		}
	}
}

func (c *Config) openStream(ctx context.Context, name string) (grpc.ClientStream, error) {
	opts := []grpc.CallOption{grpc.WaitForReady(true), c.callerOf(ctx)}
	if passesCompression(ctx, name) {
		opts = append(opts, withGzip)
	}
	member, err := c.Channel.NewStream(ctx, bothWays, name, opts...)
	switch {
	case err != nil:
		return nil, err
	case name == pb.Watch_Watch_FullMethodName:
		return &watchStream{ClientStream: member}, nil
	case name == pb.Lease_LeaseKeepAlive_FullMethodName:
		return newRenewalStream(member, c.work), nil
	}
	return member, nil
}

// latestMember is the ID in the latest response of a watch stream.
type latestMember uint64

// sign completes the header of a response that the picker has made itself, as for a cancellation. It names no member.
func (l *latestMember) sign(response message) {
	switch r, _ := response.(*pb.WatchResponse); {
	case r.GetHeader().GetMemberId() != 0:
		*l = latestMember(r.Header.MemberId)
	case r.GetHeader() != nil:
		r.Header.MemberId = uint64(*l)
	}
}

// forwardRequests leaves errors to the other direction. gRPC ends the client's stream if a request is bad.
func (c *Config) forwardRequests(client grpc.ServerStream, member grpc.ClientStream, m *method) {
	for {
		request := m.newRequest()
		err := c.receive(client, request)
		if err == io.EOF {
			_ = member.CloseSend()
		}
		if err != nil || member.SendMsg(request) != nil {
			return
		}
	}
}
