package forward

import (
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

func TestHeaderOfARawChunk(t *testing.T) {
	longest := &pb.ResponseHeader{ClusterId: math.MaxUint64, MemberId: math.MaxUint64, Revision: math.MaxInt64, RaftTerm: math.MaxUint64}
	small, large := []*mvccpb.KeyValue{{Key: []byte("k")}}, []*mvccpb.KeyValue{{Value: make([]byte, 3<<20)}}
	for name, part := range map[string]*pb.RangeResponse{
		"the last of a large list": {Header: longest, Kvs: large},
		"an empty list":            {Header: longest},
		"an earlier large one":     {Kvs: large},
		"an earlier small one":     {Kvs: small},
		"an empty message":         nil,
	} {
		data, err := proto.Marshal(&pb.RangeStreamResponse{RangeResponse: part})
		if err != nil {
			t.Fatal(err)
		}
		raw := &rawResponse{data: mem.BufferSlice{mem.SliceBuffer(data)}}
		if got := raw.ChunkHeader(); !proto.Equal(got, part.GetHeader()) {
			t.Errorf("%s: got %v, want %v", name, got, part.GetHeader())
		}
	}
}
