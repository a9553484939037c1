package forward

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker"
)

func (c *Config) forwardUnary(ctx context.Context, s grpc.ServerStream, name string, request, response message) error {
	if err := c.receiveOne(s, request); err != nil {
		return err
	}
	decoded, _ := request.(proto.Message)
	isRead := picker.ReadsKeys(name, decoded)
	if isRead && c.isTooFarBehind(ctx) {
		return errTooMuchUnread
	}
	if err := c.call(ctx, name, request, response); err != nil {
		return err
	}
	if isRead && c.isTooFarBehind(ctx) { // A burst of reads has passed the first check before any had its response.
		return errTooMuchUnread
	}
	return c.send(s, response)
}

// invoke receives a request and passes it to a member, for a caller that has to see the response.
func (c *Config) invoke(ctx context.Context, s grpc.ServerStream, name string, request, response message) error {
	if err := c.receiveOne(s, request); err != nil {
		return err
	}
	return c.call(ctx, name, request, response)
}

// call makes one call on the channel, or two if the member does not know the compression.
func (c *Config) call(ctx context.Context, name string, request, response message) error {
	if passesCompression(ctx, name) {
		err := c.Channel.Invoke(ctx, name, request, response, c.callerOf(ctx), withGzip)
		if !isCompressionRefused(err) {
			return err
		}
	}
	return c.Channel.Invoke(ctx, name, request, response, c.callerOf(ctx))
}

// receiveOne returns the request of a unary call.
func (c *Config) receiveOne(s grpc.ServerStream, request message) error {
	err := c.receive(s, request)
	if err == io.EOF {
		return status.Error(codes.Internal, "quorumwise: the call has no request message")
	}
	return err
}

// receive returns the next request of a call, or io.EOF.
func (c *Config) receive(s grpc.ServerStream, request message) error {
	err := s.RecvMsg(request)
	if status.Code(err) == codes.ResourceExhausted {
		c.largeRequestWarning.Do(func() { // The client cannot tell this refusal from etcd's.
			c.Log.Warn("the gateway has refused a request for its size", "event", "request_too_large", "client", connectionOf(s.Context()).remote.String(),
				"limit", c.MaxRequestBytes, "remedy", "send less at once, or raise the gateway's --max-request-bytes")
		})
	}
	return err
}
