package wire

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// ErrReceiveLimit ends a call whose response is larger than [Habits.ReceiveLimit].
var ErrReceiveLimit = status.Error(codes.ResourceExhausted, "the response is larger than the client's limit")

// prefixLength is that of the flag for compression and the length, which precede each message.
const prefixLength = 5

// SmallFrameCost returns what Rust's h2 charges for an unread message, to which a gRPC server gives a frame of its own.
func SmallFrameCost(m proto.Message) int {
	const freeFrom = 256 // A smaller frame costs the bytes that it lacks.
	return max(0, freeFrom-prefixLength-proto.Size(m))
}

func isOfSession(method string) bool {
	return method == pb.Lease_LeaseKeepAlive_FullMethodName || strings.HasPrefix(method, "/v3lockpb.") || strings.HasPrefix(method, "/v3electionpb.")
}

// grpcEncoding follows gRPC's protocol over HTTP/2.
type grpcEncoding struct{ habits Habits }

func (grpcEncoding) path(method string) (string, error) { return method, nil }

func (e grpcEncoding) addHeaders(ctx context.Context, header http.Header) {
	md, _ := metadata.FromOutgoingContext(ctx)
	for name, values := range md {
		header[http.CanonicalHeaderKey(name)] = values
	}
	if deadline, ok := ctx.Deadline(); ok && !e.habits.OmitsDeadline {
		header.Set("Grpc-Timeout", fmt.Sprint(time.Until(deadline).Milliseconds()+1, "m"))
	}
	if e.habits.Gzip {
		header.Set("Grpc-Encoding", "gzip")
	}
}

func (e grpcEncoding) encode(m message) ([]byte, error) {
	encoded, err := proto.Marshal(m.(proto.Message))
	prefix := []byte{0}
	if e.habits.Gzip {
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, _ = w.Write(encoded) // Writing to memory does not fail.
		_ = w.Close()
		encoded, prefix[0] = compressed.Bytes(), 1
	}
	return append(binary.BigEndian.AppendUint32(prefix, uint32(len(encoded))), encoded...), err
}

func (e grpcEncoding) decoder(response *http.Response, _ bool) func(message) error {
	return func(m message) error {
		if response.StatusCode != http.StatusOK {
			return statusOf(response)
		}
		var prefix [prefixLength]byte
		if _, err := io.ReadFull(response.Body, prefix[:]); err == io.EOF {
			return statusOf(response)
		} else if err != nil {
			return err
		}
		encoded, err := readMessage(response.Body, prefix)
		if err != nil {
			return err
		}
		if limit := e.habits.ReceiveLimit; limit > 0 && len(encoded) > limit {
			return ErrReceiveLimit
		}
		return proto.Unmarshal(encoded, m.(proto.Message))
	}
}

func readMessage(body io.Reader, prefix [prefixLength]byte) ([]byte, error) {
	encoded := make([]byte, binary.BigEndian.Uint32(prefix[1:]))
	if _, err := io.ReadFull(body, encoded); err != nil {
		return nil, fmt.Errorf("read a message of %d bytes: %w", len(encoded), err)
	}
	if isCompressed := prefix[0] == 1; !isCompressed {
		return encoded, nil
	}
	uncompressed, err := gzip.NewReader(bytes.NewReader(encoded))
	if err != nil {
		return nil, fmt.Errorf("uncompress a message: %w", err)
	}
	return io.ReadAll(uncompressed)
}

// statusOf returns io.EOF for a call that has succeeded. A response without messages can have its status in the headers.
func statusOf(response *http.Response) error {
	field := func(name string) string { return cmp.Or(response.Trailer.Get(name), response.Header.Get(name)) }
	code, err := strconv.Atoi(field("Grpc-Status"))
	switch {
	case err != nil:
		return status.Errorf(codes.Internal, "the response has the HTTP status %d, and no gRPC status", response.StatusCode)
	case codes.Code(code) == codes.OK:
		return io.EOF
	}
	text, err := url.PathUnescape(field("Grpc-Message"))
	if err != nil {
		return err
	}
	return status.Error(codes.Code(code), text)
}
