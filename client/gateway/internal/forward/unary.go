package forward

import (
	"context"
	"io"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
	"github.com/quorumwise/quorumwise/picker"
)

// requestCopies counts the decoded request, and its encoding for the member.
const requestCopies = 2

// unaryCall is a call whose request has been received.
type unaryCall struct {
	*Config
	client            grpc.ServerStream
	name              string
	request, response message
	compresses        bool
}

func (c *Config) forwardUnary(ctx context.Context, s grpc.ServerStream, name string, request, response message) error {
	held, err := c.invoke(ctx, s, name, request, response)
	if err != nil {
		return err
	}
	return c.send(s, response, c.memory.Calls, held)
}

// invoke receives a request and passes it to a member. The caller has to release the memory of a large response, which
// [Config.send] does.
func (c *Config) invoke(ctx context.Context, s grpc.ServerStream, name string, request, response message) (*memory.Hold, error) {
	if err := c.receiveUnlessOverdue(s, request); err == io.EOF {
		return nil, status.Error(codes.Internal, "quorumwise: the call has no request message")
	} else if err != nil {
		return nil, err
	}
	if size := sizeOf(request); size >= memory.SmallRequest {
		release, err := c.admit(ctx, c.memory.Requests.Admit, memory.Bytes(requestCopies*size))
		if err != nil {
			return nil, err
		}
		defer release()
	}
	u := unaryCall{Config: c, client: s, name: name, request: request, response: response, compresses: passesCompression(ctx, name)}
	decoded, _ := request.(proto.Message)
	isRead, isRanged := picker.ClassifyRead(name, decoded)
	switch _, isRaw := response.(*rawResponse); {
	case !isRead || !isRaw:
		return nil, u.attempt(ctx, math.MaxInt32)
	case isRanged:
		return u.list(ctx, decoded)
	}
	return u.readKey(ctx)
}

// attempt makes one call on the channel, or two if the member does not know the compression.
func (u *unaryCall) attempt(ctx context.Context, maxResponse int) error {
	opts := []grpc.CallOption{u.callerOf(ctx), grpc.MaxCallRecvMsgSize(maxResponse)}
	if u.compresses {
		err := u.Channel.Invoke(ctx, u.name, u.request, u.response, append(opts, withGzip)...)
		if !isCompressionRefused(err) {
			return err
		}
		u.compresses = false
	}
	return u.Channel.Invoke(ctx, u.name, u.request, u.response, opts...)
}

// receiveUnlessOverdue gives up a request that is one of too many large ones, see [memory.Arrivals]. The request
// must not be used after an error.
func (c *Config) receiveUnlessOverdue(s grpc.ServerStream, request message) error {
	overdue := c.memory.Arrivals.Begin()
	defer c.memory.Arrivals.End()
	if overdue == nil {
		return c.receive(s, request)
	}
	received := make(chan error, 1)
	go func() { received <- c.receive(s, request) }() // It ends with the call at the latest.
	select {
	case err := <-received:
		return err
	case <-overdue:
		c.noteRefusal(s.Context())
		return memory.ErrTooManyRequests
	}
}

// receive returns the next request of a call, or io.EOF.
func (c *Config) receive(s grpc.ServerStream, request message) error {
	err := s.RecvMsg(request)
	if status.Code(err) == codes.ResourceExhausted {
		c.noteLargeRequest(s.Context())
	}
	return err
}
