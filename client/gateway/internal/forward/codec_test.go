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
