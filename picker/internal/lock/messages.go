package lock

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

// The generated types of these messages are part of the etcd server, which clients must not import. The protobuf
// library derives their encoding from the tags. They follow v3lock.proto and v3election.proto.

// message is a request or response. gRPC takes no narrower type.
type message = any

// tagged gives a struct the methods of a protoadapt.MessageV1.
type tagged struct{}

func (tagged) Reset()         {}
func (tagged) String() string { return "" }
func (tagged) ProtoMessage()  {}

type lockRequest struct {
	tagged
	Name  []byte `protobuf:"bytes,1,opt,name=name,proto3"`
	Lease int64  `protobuf:"varint,2,opt,name=lease,proto3"`
}

type lockResponse struct {
	tagged
	Header *pb.ResponseHeader `protobuf:"bytes,1,opt,name=header,proto3"`
	Key    []byte             `protobuf:"bytes,2,opt,name=key,proto3"`
}

type unlockRequest struct {
	tagged
	Key []byte `protobuf:"bytes,1,opt,name=key,proto3"`
}

type campaignRequest struct {
	tagged
	Name  []byte `protobuf:"bytes,1,opt,name=name,proto3"`
	Lease int64  `protobuf:"varint,2,opt,name=lease,proto3"`
	Value []byte `protobuf:"bytes,3,opt,name=value,proto3"`
}

type campaignResponse struct {
	tagged
	Header *pb.ResponseHeader `protobuf:"bytes,1,opt,name=header,proto3"`
	Leader *leaderKey         `protobuf:"bytes,2,opt,name=leader,proto3"`
}

type leaderKey struct {
	tagged
	Name  []byte `protobuf:"bytes,1,opt,name=name,proto3"`
	Key   []byte `protobuf:"bytes,2,opt,name=key,proto3"`
	Rev   int64  `protobuf:"varint,3,opt,name=rev,proto3"`
	Lease int64  `protobuf:"varint,4,opt,name=lease,proto3"`
}

type resignRequest struct {
	tagged
	Leader *leaderKey `protobuf:"bytes,1,opt,name=leader,proto3"`
}

// headerResponse is the response of Unlock and Resign, which has only a header in field 1. It has nothing to do with a
// compaction, whose response merely has the same encoding. We borrow that generated type for [call.passOn]: unlike the structs
// above it keeps unknown fields, so a member's response to any of the four RPCs passes through it unchanged.
type headerResponse = pb.CompactionResponse

// decode returns the error that a gRPC server has for a malformed request.
func decode(encoded []byte, into proto.Message) error {
	if err := proto.Unmarshal(encoded, into); err != nil {
		return status.Errorf(codes.Internal, "grpc: error unmarshalling request: %v", err)
	}
	return nil
}

func asMessage(m protoadapt.MessageV1) proto.Message { return protoadapt.MessageV2Of(m) }
