package jsonapi

import (
	"context"
	"errors"
	"io"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// message is a protobuf message. gRPC and its generated handlers take no narrower type.
type message = any

// exchange records how far a generated handler has got with one request. The handler's goroutine writes it.
type exchange struct {
	hasCalled    bool // The request has become a gRPC call. Until then, a member can safely be given it.
	isStream     bool
	hasResponded bool  // The stream has delivered a message, so the HTTP status has been sent.
	err          error // It has not been written yet, because its form depends on the release.
}

type exchangeKey struct{}

func withExchange(ctx context.Context, x *exchange) context.Context {
	return context.WithValue(ctx, exchangeKey{}, x)
}

func exchangeOf(ctx context.Context) *exchange { return ctx.Value(exchangeKey{}).(*exchange) }

// responseHeader is the metadata of etcd's responses. The generated handlers turn it into an HTTP header.
var responseHeader = metadata.Pairs("content-type", "application/grpc")

// observedChannel is the channel of the generated handlers. It keeps the [exchange] of each call up to date.
type observedChannel struct{ next grpc.ClientConnInterface }

// Invoke implements grpc.ClientConnInterface.
func (c observedChannel) Invoke(ctx context.Context, method string, request, response message, opts ...grpc.CallOption) error {
	x := exchangeOf(ctx)
	x.hasCalled = true
	for _, o := range opts {
		if header, ok := o.(grpc.HeaderCallOption); ok {
			*header.HeaderAddr = responseHeader
		}
	}
	return asFromMember(method, c.next.Invoke(ctx, method, request, response))
}

// asFromMember takes the code off the errors of the lock and election services. A member's own have the code Unknown,
// unless it has turned the call away for lack of a leader. The picker keeps some codes for clientv3, which acts on them.
func asFromMember(method string, err error) error {
	if err == nil || !strings.HasPrefix(method, "/v3lockpb.") && !strings.HasPrefix(method, "/v3electionpb.") {
		return err
	}
	if named, isEtcds := errors.AsType[rpctypes.EtcdError](rpctypes.Error(err)); isEtcds && error(named) != rpctypes.ErrNoLeader {
		return status.Error(codes.Unknown, named.Error())
	}
	return err
}

// NewStream implements grpc.ClientConnInterface.
func (c observedChannel) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	x := exchangeOf(ctx)
	x.hasCalled, x.isStream = true, true
	stream, err := c.next.NewStream(ctx, desc, method)
	if err != nil {
		return nil, err
	}
	return &observedStream{ClientStream: stream, exchange: x, isWatch: method == pb.Watch_Watch_FullMethodName}, nil
}

type observedStream struct {
	grpc.ClientStream
	exchange *exchange
	isWatch  bool
}

// Header implements grpc.ClientStream.
func (s *observedStream) Header() (metadata.MD, error) { return responseHeader, nil }

// SendMsg implements grpc.ClientStream. RecvMsg reports a failure, and the generated handlers would only log it.
func (s *observedStream) SendMsg(m message) error {
	_ = s.ClientStream.SendMsg(m)
	return nil
}

// RecvMsg implements grpc.ClientStream. To the generated handlers, a stream that fails has just ended.
func (s *observedStream) RecvMsg(m message) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil {
		s.exchange.hasResponded = true
		return nil
	}
	if !errors.Is(err, io.EOF) {
		s.exchange.err = err
	}
	return io.EOF
}

// CloseSend implements grpc.ClientStream. A watch stream is not half-closed, so that it stays with a member after its last
// watch, and the response ends only where etcd would end it.
func (s *observedStream) CloseSend() error {
	if s.isWatch {
		return nil
	}
	return s.ClientStream.CloseSend()
}
