package forward

import (
	"context"
	"io"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/membership"
)

// localChannel makes calls on the server from within the process, without a transport. They take the same path as
// those from the network, so limits, metrics, logins and the member list work alike.
type localChannel struct {
	config *Config
	tokens *tokenIndex
}

// Local returns a channel for the handlers of an HTTP server whose connections [Server.Count] has wrapped. The context of a
// call must derive from that of an HTTP request, whose connection is the caller. Call options are ignored.
func (s *Server) Local() grpc.ClientConnInterface {
	return localChannel{config: &s.config, tokens: &s.tokens}
}

// httpConnectionOf takes the context of an HTTP request.
func httpConnectionOf(ctx context.Context) *connection {
	return ctx.Value(http.LocalAddrContextKey).(*connection)
}

// peerOf takes the context of an HTTP request.
func peerOf(ctx context.Context) *peer.Peer {
	client := httpConnectionOf(ctx)
	return &peer.Peer{Addr: client.remote, LocalAddr: client}
}

type localCallKey struct{}

// isJSON reports whether the context is that of a call on [Server.Local].
func isJSON(ctx context.Context) bool { return ctx.Value(localCallKey{}) != nil }

type userAgentKey struct{}

// WithUserAgent gives the calls on [Server.Local] the user agent of their HTTP request, by which the log names the client.
func WithUserAgent(ctx context.Context, agent string) context.Context {
	return context.WithValue(ctx, userAgentKey{}, agent)
}

// Invoke implements grpc.ClientConnInterface.
func (l localChannel) Invoke(ctx context.Context, name string, request, response message, _ ...grpc.CallOption) error {
	call := l.newCall(ctx)
	if err := call.SendMsg(request); err != nil {
		return err
	}
	call.run(name) // Each direction has room for one message, so this needs no goroutine.
	if err := call.RecvMsg(response); err != nil {
		return err
	}
	if login, ok := response.(*pb.AuthenticateResponse); ok {
		l.tokens.add(login.GetToken(), connectionOf(call.ctx).logins.Load())
	}
	return nil
}

// NewStream implements grpc.ClientConnInterface.
func (l localChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, name string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	call := l.newCall(ctx)
	go call.run(name) // It ends with ctx.
	return call, nil
}

// localCall is the client's end of a call on a [localChannel].
type localCall struct {
	localChannel
	ctx                 context.Context // As the server's handler sees it.
	cancel              context.CancelCauseFunc
	requests, responses chan *rawResponse
	err                 error // The result of the handler. It is set before responses is closed.
}

// newCall prepares a call. If its token came from a JSON login at this gateway, the call's connection shares the logins of
// the connection that made that login from now on, see [tokenIndex].
func (l localChannel) newCall(ctx context.Context) *localCall {
	md, _ := metadata.FromOutgoingContext(ctx)
	if agent, isKnown := ctx.Value(userAgentKey{}).(string); isKnown {
		md = metadata.Join(md, metadata.Pairs("user-agent", agent)) // gRPC replaces it on the way to a member.
	}
	ctx = peer.NewContext(metadata.NewIncomingContext(ctx, md), peerOf(ctx))
	if issuer := l.tokens.find(membership.TokenOf(md)); issuer != nil {
		connectionOf(ctx).logins.Store(issuer)
	}
	call := &localCall{localChannel: l, requests: make(chan *rawResponse, 1), responses: make(chan *rawResponse, 1)}
	call.ctx, call.cancel = context.WithCancelCause(context.WithValue(ctx, localCallKey{}, call))
	return call
}

// run returns when the server's handler has.
func (c *localCall) run(name string) {
	defer close(c.responses)
	defer c.cancel(nil)
	c.err = c.config.handle(localServerStream{call: c}, name)
	if _, isStatus := status.FromError(context.Cause(c.ctx)); isStatus && c.ctx.Err() != nil {
		c.err = context.Cause(c.ctx) // The handler has seen only the cancellation that a bad request has caused.
	}
}

func (c *localCall) send(to chan<- *rawResponse, m message) error {
	encoded, err := encode(m)
	if err != nil {
		return err
	}
	select {
	case to <- encoded:
		return nil
	case <-c.ctx.Done():
		return status.FromContextError(c.ctx.Err()).Err()
	}
}

func (c *localCall) decode(encoded *rawResponse, m message) error {
	defer encoded.data.Free()
	if err := (codec{}).Unmarshal(encoded.data, m); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

// SendMsg implements grpc.ClientStream.
func (c *localCall) SendMsg(m message) error { return c.send(c.requests, m) }

// RecvMsg implements grpc.ClientStream.
func (c *localCall) RecvMsg(m message) error {
	encoded, open := <-c.responses
	switch {
	case open:
		return c.decode(encoded, m)
	case c.err != nil:
		return c.err
	}
	return io.EOF
}

// CloseSend implements grpc.ClientStream. It may be called once.
func (c *localCall) CloseSend() error {
	close(c.requests)
	return nil
}

// Header implements grpc.ClientStream. The server sends no metadata.
func (c *localCall) Header() (metadata.MD, error) { return nil, nil }

// Trailer implements grpc.ClientStream.
func (c *localCall) Trailer() metadata.MD { return nil }

// Context implements grpc.ClientStream.
func (c *localCall) Context() context.Context { return c.ctx }

// localServerStream is the server's end of a [localCall]. The handler does not use the methods for metadata.
type localServerStream struct {
	grpc.ServerStream
	call *localCall
}

// Context implements grpc.ServerStream.
func (s localServerStream) Context() context.Context { return s.call.ctx }

// SendMsg implements grpc.ServerStream.
func (s localServerStream) SendMsg(m message) error { return s.call.send(s.call.responses, m) }

// RecvMsg implements grpc.ServerStream. As in gRPC, a request beyond the limit ends the call.
func (s localServerStream) RecvMsg(m message) error {
	select {
	case encoded, open := <-s.call.requests:
		if !open {
			return io.EOF
		}
		if limit := s.call.config.MaxRequestBytes; encoded.data.Len() > limit {
			err := status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d): send less, or raise the gateway's --max-request-bytes", encoded.data.Len(), limit)
			s.call.cancel(err)
			return err
		}
		return s.call.decode(encoded, m)
	case <-s.call.ctx.Done():
		return status.FromContextError(s.call.ctx.Err()).Err()
	}
}
