package forward

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"
)

// rawRequest is an encoded message that can be sent several times.
type rawRequest struct{ data []byte }

// rawResponse is an encoded message in gRPC's own buffers. It can be sent once, without a copy.
type rawResponse struct{ data mem.BufferSlice }

// maxHeaderField is more than the four numbers of a response header take.
const maxHeaderField = 64

// GetHeader decodes the first field, which is the header in each of etcd's unary responses. It may return nil.
func (r *rawResponse) GetHeader() *pb.ResponseHeader {
	var buffer [maxHeaderField]byte
	start := buffer[:r.data.CopyTo(buffer[:])]
	var onlyHeader pb.CompactionResponse
	if _, _, length := protowire.ConsumeField(start); length < 0 || protobuf.Unmarshal(start[:length], &onlyHeader) != nil {
		return nil
	}
	return onlyHeader.GetHeader()
}

// EncodedSize lets the picker tell a read that is large from one that is slow.
func (r *rawResponse) EncodedSize() int { return r.data.Len() }

// codec passes raw messages through, encodes logins itself (login.go), and leaves the others to protobuf.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(proto.Name)} }

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(m message) (mem.BufferSlice, error) {
	switch raw := m.(type) {
	case *rawRequest:
		return mem.BufferSlice{mem.SliceBuffer(raw.data)}, nil
	case *rawResponse:
		return raw.data, nil
	case *pb.AuthenticateRequest:
		return mem.BufferSlice{mem.SliceBuffer(marshalLogin(raw))}, nil
	}
	return c.CodecV2.Marshal(m)
}

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, m message) error {
	switch raw := m.(type) {
	case *rawRequest:
		raw.data = data.Materialize()
	case *rawResponse:
		data.Ref()
		raw.data = data
	case *pb.AuthenticateRequest:
		return unmarshalLogin(data.Materialize(), raw)
	default:
		return c.CodecV2.Unmarshal(data, m)
	}
	return nil
}
