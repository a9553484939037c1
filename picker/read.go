package picker

import (
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// ClassifyRead reports whether a unary call only reads, so that a proxy may send it again, and whether it can return many
// keys. The request may be nil unless it is that of a Range or a Txn.
func ClassifyRead(method string, request proto.Message) (isRead, isRanged bool) {
	r := rpc.Classify(method, request)
	return r.Kind == rpc.Read, r.Ranged
}
