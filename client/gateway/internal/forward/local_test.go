package forward

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// newHTTPConnection returns the context that net/http gives the requests of a new connection.
func newHTTPConnection(t *testing.T, server *Server) context.Context {
	conn, _ := net.Pipe()
	return context.WithValue(t.Context(), http.LocalAddrContextKey, server.Count(conn).LocalAddr())
}

func withToken(ctx context.Context, token string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "authorization", token)
}

func TestTokenJoinsTheConnectionsOfOneCaller(t *testing.T) {
	channel := loginChannel{make(chan caller, 1)}
	server := NewServer(Config{Channel: channel, MaxRequestBytes: 1 << 10})
	defer server.Stop()
	logIn := func(ctx context.Context, password string) {
		if _, err := pb.NewAuthClient(server.Local()).Authenticate(ctx, &pb.AuthenticateRequest{Name: "ann", Password: password}); err != nil {
			t.Fatal(err)
		}
	}
	logIn(newHTTPConnection(t, server), "first")
	if _, err := pb.NewWatchClient(server.Local()).Watch(withToken(newHTTPConnection(t, server), "ann/first")); err != nil {
		t.Fatal(err)
	}
	watch := <-channel.callers
	logIn(withToken(newHTTPConnection(t, server), "Bearer ann/first"), "second")
	logIn(newHTTPConnection(t, server), "of another client")
	logIn(withToken(newHTTPConnection(t, server), "ann/made up"), "of a third")
	if user, newest := watch.UserOf("ann/first"), watch.NewestToken("ann"); user != "ann" || newest != "ann/second" {
		t.Errorf("the watch is of %q, whose newest token is %q", user, newest)
	}
}

func TestOnlyTheLatestTokensAreIndexed(t *testing.T) {
	var index tokenIndex
	for i := range maxIndexedTokens + 1 {
		index.add(fmt.Sprint(i), &logins{})
	}
	if index.find("0") != nil || index.find("1") == nil || len(index.issuers) != maxIndexedTokens {
		t.Errorf("%d tokens are indexed, want all but the first", len(index.issuers))
	}
}

// silentChannel opens streams that never respond.
type silentChannel struct{ grpc.ClientConnInterface }

func (silentChannel) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return silentStream{ctx: ctx}, nil
}

type silentStream struct {
	grpc.ClientStream
	ctx context.Context
}

func (silentStream) SendMsg(message) error { return io.EOF }

func (s silentStream) RecvMsg(message) error {
	<-s.ctx.Done()
	return status.FromContextError(s.ctx.Err()).Err()
}

func TestLocalStreamEndsWithItsCallerOrALargeRequest(t *testing.T) {
	for size, want := range map[int]codes.Code{1: codes.Canceled, 2 << 10: codes.ResourceExhausted} {
		synctest.Test(t, func(t *testing.T) {
			server := NewServer(Config{Channel: silentChannel{}, MaxRequestBytes: 1 << 10, Log: slog.New(slog.DiscardHandler)})
			defer server.Stop()
			ctx, leave := context.WithCancel(newHTTPConnection(t, server))
			stream, err := pb.NewWatchClient(server.Local()).Watch(ctx)
			if err != nil {
				t.Fatal(err)
			}
			stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: make([]byte, size)}}})
			synctest.Wait()
			leave()
			if _, err := stream.Recv(); status.Code(err) != want {
				t.Errorf("a key of %d bytes: got %v, want %v", size, err, want)
			}
		})
	}
}
