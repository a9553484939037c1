package rpc

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// encodedResponse is a response that the gateway passes on without decoding it.
type encodedResponse interface{ EncodedSize() int }

// ResponseSize returns about how many bytes of values the response to a read has. gRPC gives it no narrower type.
func ResponseSize(message any) (bytes int) {
	switch m := message.(type) {
	case encodedResponse:
		return m.EncodedSize()
	case *pb.RangeResponse:
		for _, kv := range m.GetKvs() {
			bytes += len(kv.GetValue())
		}
	case *pb.TxnResponse:
		for _, op := range m.GetResponses() {
			bytes += ResponseSize(op.GetResponseRange())
		}
	}
	return bytes
}

// encodedChunk is a response of RangeStream that the gateway passes on without decoding it.
type encodedChunk interface{ ChunkHeader() *pb.ResponseHeader }

// chunk is a response of RangeStream, decoded or not. gRPC gives it no narrower type.
type chunk = any

// ChunkHeader returns the header in a response of RangeStream. Only the last one of a list has a header.
func ChunkHeader(c chunk) *pb.ResponseHeader {
	switch c := c.(type) {
	case encodedChunk:
		return c.ChunkHeader()
	case *pb.RangeStreamResponse:
		return c.GetRangeResponse().GetHeader()
	}
	return nil
}
