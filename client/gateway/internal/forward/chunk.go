package forward

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// maxChunkPrefix is the most that the tag and the length of a chunk's only field take.
const maxChunkPrefix = 1 + binary.MaxVarintLen64

// ChunkHeader decodes the header in a response of RangeStream, from which the picker learns the revision of the list. Such a
// chunk wraps a RangeResponse, whose header comes before its keys. The result is nil for every chunk but the last.
func (r *rawResponse) ChunkHeader() *pb.ResponseHeader {
	var buffer [maxChunkPrefix + maxHeaderField]byte
	start := buffer[:r.data.CopyTo(buffer[:])]
	for range 2 { // The tag and the length are both varints.
		_, length := protowire.ConsumeVarint(start)
		if length < 0 {
			return nil
		}
		start = start[length:]
	}
	return leadingHeader(start)
}
