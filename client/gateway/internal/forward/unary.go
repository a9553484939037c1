package forward

import (
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/client/gateway/internal/memory"
	"github.com/quorumwise/quorumwise/picker"
)

const (
	// smallResponse is the size up to which a read never waits for memory.
	smallResponse = 64 << 10
	// requestCopies counts the decoded request, and its encoding for the member.
	requestCopies = 2
	// assumedCompression is by how much a compressed response is taken to expand, since only its compressed size is known.
	assumedCompression = 10
)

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
	return c.send(s, response, memory.Calls, held)
}

// invoke receives a request and passes it to a member. The caller has to release the memory of a large response, which
// [Config.send] does.
func (c *Config) invoke(ctx context.Context, s grpc.ServerStream, name string, request, response message) (*memory.Hold, error) {
	if err := c.receive(s, request); err == io.EOF {
		return nil, status.Error(codes.Internal, "quorumwise: the call has no request message")
	} else if err != nil {
		return nil, err
	}
	if size := sizeOf(request); size >= memory.SmallRequest {
		release, err := c.admitRequest(ctx, memory.Bytes(requestCopies*size))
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
		return u.read(ctx, memory.OfRange)
	}
	return u.read(ctx, memory.OfKey)
}

// read sends a read at once, with a limit on its response. If the response exceeds that, the read waits for memory and is
// sent again. It waits outside the picker, so it takes neither a stream nor memory at a member.
func (u *unaryCall) read(ctx context.Context, kind memory.ReadKind) (*memory.Hold, error) {
	account := connectionOf(ctx).memory.Account(memory.Calls)
	began := time.Now()
	held, err := u.readWithinRoom(ctx, account, kind)
	size, isTooLarge := refusedSize(err)
	if !isTooLarge {
		return held, err
	}
	if u.compresses {
		size *= assumedCompression
	}
	if held, err = u.reserve(ctx, account, costOf(u.client, size), began); err != nil {
		return nil, err
	}
	if err := u.attempt(ctx, math.MaxInt32); err != nil {
		held.Release()
		return nil, err
	}
	return held, nil
}

func (u *unaryCall) readWithinRoom(ctx context.Context, account *memory.Account, kind memory.ReadKind) (*memory.Hold, error) {
	room := u.memory.BeginRead(account, kind)
	defer u.memory.EndRead(kind)
	limit := max(smallResponse, min(room/costOf(u.client, 1), math.MaxInt32))
	if err := u.attempt(ctx, int(limit)); err != nil {
		return nil, err
	}
	if size := sizeOf(u.response); size >= largeResponse {
		return u.memory.Charge(account, costOf(u.client, size)), nil
	}
	return nil, nil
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

// refusedSize returns the size of a response that gRPC has discarded for its limit. Only the text of the error has it. A
// member's own refusal of a large request has the same text, and fails the repetition too.
func refusedSize(err error) (size int, isRefusal bool) {
	if status.Code(err) != codes.ResourceExhausted {
		return 0, false
	}
	for _, format := range []string{"grpc: received message larger than max (%d", "grpc: received message after decompression larger than max %d"} {
		if _, err := fmt.Sscanf(status.Convert(err).Message(), format, &size); err == nil {
			return size, true
		}
	}
	return 0, false
}

// receive returns the next request of a call, or io.EOF.
func (c *Config) receive(s grpc.ServerStream, request message) error {
	err := s.RecvMsg(request)
	if status.Code(err) == codes.ResourceExhausted {
		c.noteLargeRequest(s.Context())
	}
	return err
}
