package forward

import (
	"context"
	"net"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
)

// A client that compresses usually has a narrow link, which lies between its gateway and the members. A member compresses
// its response if the request was compressed, so the gateway passes the client's choice on.

var withGzip = grpc.UseCompressor(gzip.Name)

// receivedStream is what gRPC's server knows about a call. A call of the JSON API has none.
type receivedStream interface{ RecvCompress() string }

func isCompressed(ctx context.Context) bool {
	stream, isGRPC := grpc.ServerTransportStreamFromContext(ctx).(receivedStream)
	return isGRPC && stream.RecvCompress() == gzip.Name
}

// passesCompression reports whether a call goes to its member compressed. It leaves out the calls for which the picker opens
// streams, because those could not be repeated uncompressed. Every release that has streamed lists also has gzip.
func passesCompression(ctx context.Context, name string) bool {
	if !isCompressed(ctx) {
		return false
	}
	runsRecipe := strings.HasPrefix(name, locks) || strings.HasPrefix(name, elections)
	return name == pb.KV_RangeStream_FullMethodName || methodOf(name).unary && !runsRecipe
}

// isCompressionRefused reports whether a member lacks gzip, as etcd 3.4 does. Its server refuses such a call before it reads
// the request, so even a write can be sent again.
func isCompressionRefused(err error) bool {
	return status.Code(err) == codes.Unimplemented && strings.Contains(status.Convert(err).Message(), "Decompressor is not installed")
}

// respondUncompressedOnLoopback saves work that gains nothing. gRPC would also queue a copy of each response, which would
// not count towards [maxUnreadBytes].
func respondUncompressedOnLoopback(ctx context.Context) {
	if address, isTCP := connectionOf(ctx).remote.(*net.TCPAddr); isTCP && address.IP.IsLoopback() && isCompressed(ctx) {
		_ = grpc.SetSendCompressor(ctx, encoding.Identity) // It fails only after the first response.
	}
}
