package forward

import (
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

func TestHeaderOfARawResponse(t *testing.T) {
	longest := &pb.ResponseHeader{ClusterId: math.MaxUint64, MemberId: math.MaxUint64, Revision: math.MaxInt64, RaftTerm: math.MaxUint64}
	for _, header := range []*pb.ResponseHeader{longest, nil} {
		data, err := proto.Marshal(&pb.RangeResponse{Header: header, Kvs: []*mvccpb.KeyValue{{Value: make([]byte, 1000)}}})
		if err != nil {
			t.Fatal(err)
		}
		raw := &rawResponse{data: mem.BufferSlice{mem.SliceBuffer(data[:5]), mem.SliceBuffer(data[5:])}}
		if got := raw.GetHeader(); !proto.Equal(got, header) {
			t.Errorf("got %v, want %v", got, header)
		}
	}
	if got := new(rawResponse).GetHeader(); got != nil {
		t.Errorf("an empty response has the header %v", got)
	}
}

func TestLoginPassesUnchangedIfItIsNotUTF8(t *testing.T) {
	const sent = "\x0a\x03b\xe4r\x12\x02\xff\xfe\x18\x07" // A name, a password, and a field of a later release.
	var login pb.AuthenticateRequest
	if err := (codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(sent)}, &login); err != nil || login.Name != "b\xe4r" || login.Password != "\xff\xfe" {
		t.Fatalf("got the name %q and the password %q (%v)", login.Name, login.Password, err)
	}
	if forwarded, err := (codec{}).Marshal(&login); err != nil || string(forwarded.Materialize()) != sent {
		t.Errorf("the member gets %q (%v), want %q", forwarded.Materialize(), err, sent)
	}
}

func TestTruncatedLoginIsRefused(t *testing.T) {
	if err := (codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer("\x0a\x03b")}, &pb.AuthenticateRequest{}); err == nil {
		t.Error("the login was decoded")
	}
}
