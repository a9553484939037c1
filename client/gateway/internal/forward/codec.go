package forward

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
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
	return leadingHeader(buffer[:r.data.CopyTo(buffer[:])])
}

// leadingHeader takes the start of an encoded response.
func leadingHeader(start []byte) *pb.ResponseHeader {
	var onlyHeader pb.CompactionResponse
	if _, _, length := protowire.ConsumeField(start); length < 0 || protobuf.Unmarshal(start[:length], &onlyHeader) != nil {
		return nil
	}
	return onlyHeader.GetHeader()
}

// EncodedSize lets the picker tell a read that is large from one that is slow.
func (r *rawResponse) EncodedSize() int { return r.data.Len() }

// encode returns a message whose size is known, and to which a buffer can be added.
func encode(m message) (*rawResponse, error) {
	if raw, isRaw := m.(*rawResponse); isRaw {
		return raw, nil
	}
	data, err := codec{}.Marshal(m)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	return &rawResponse{data: data}, nil
}

// codec passes raw messages through, encodes logins itself (login.go), and leaves the others to protobuf.
//
// gRPC's own codec would take a buffer of 1 MiB from its pool for any message above 32 KiB, and clear it.
type codec struct{}

// Name implements encoding.CodecV2.
func (codec) Name() string { return proto.Name }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(m message) (mem.BufferSlice, error) {
	switch raw := m.(type) {
	case *rawRequest:
		return mem.BufferSlice{mem.SliceBuffer(raw.data)}, nil
	case *rawResponse:
		return raw.data, nil
	case *pb.AuthenticateRequest:
		return mem.BufferSlice{mem.SliceBuffer(marshalLogin(raw))}, nil
	case *pb.WatchResponse:
		return marshalPooled(raw)
	}
	data, err := protobuf.Marshal(m.(protobuf.Message))
	return mem.BufferSlice{mem.SliceBuffer(data)}, err
}

// Unmarshal implements encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, m message) error {
	switch raw := m.(type) {
	case *rawRequest:
		raw.data = data.Materialize()
		return nil
	case *rawResponse:
		data.Ref()
		raw.data = data
		return nil
	case *pb.AuthenticateRequest:
		return unmarshalLogin(data.Materialize(), raw)
	}
	whole := data.MaterializeToBuffer(scratch)
	defer whole.Free()
	return protobuf.Unmarshal(whole.ReadOnlyData(), m.(protobuf.Message))
}

// marshalPooled is for watch responses, which come in long runs of one size and would otherwise be most of the garbage.
func marshalPooled(m protobuf.Message) (mem.BufferSlice, error) {
	size, sized := protobuf.Size(m), protobuf.MarshalOptions{UseCachedSize: true}
	if mem.IsBelowBufferPoolingThreshold(size) {
		data, err := sized.MarshalAppend(make([]byte, 0, size), m)
		return mem.BufferSlice{mem.SliceBuffer(data)}, err
	}
	buffer := scratch.Get(size)
	_, err := sized.MarshalAppend((*buffer)[:0], m)
	return mem.BufferSlice{mem.NewBuffer(buffer, scratch)}, err
}
