package forward

import (
	"context"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

var bothWays = &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}

func (c *Config) forwardStream(ctx context.Context, client grpc.ServerStream, name string, m *method) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	member, err := c.openStream(ctx, cancel, name)
	if err != nil {
		return err
	}
	go c.forwardRequests(client, member, m) // It can end only after the handler, which closes the client's stream.
	if name == pb.KV_RangeStream_FullMethodName {
		return c.forwardChunks(ctx, client, member)
	}
	var responder latestMember
	for {
		response := m.newResponse()
		if err := member.RecvMsg(response); err != nil {
			return unlessEOF(err)
		}
		responder.sign(response)
		if err := c.send(client, response, c.memory.Streams, nil); err != nil {
			return err
		}
	}
}

func (c *Config) openStream(ctx context.Context, cancel context.CancelCauseFunc, name string) (grpc.ClientStream, error) {
	opts := []grpc.CallOption{grpc.WaitForReady(true), c.callerOf(ctx)}
	if passesCompression(ctx, name) {
		opts = append(opts, withGzip)
	}
	member, err := c.Channel.NewStream(ctx, bothWays, name, opts...)
	switch {
	case err != nil:
		return nil, err
	case name == pb.Watch_Watch_FullMethodName:
		return &watchStream{ClientStream: &pacedWatchStream{ClientStream: member, config: c, ctx: ctx, cancel: cancel}}, nil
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
