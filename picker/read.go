package picker

import (
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// ReadsKeys reports whether a unary call reads keys and changes nothing, so that a proxy can fail it without a loss. The
// request may be nil unless it is that of a Range or a Txn.
func ReadsKeys(method string, request proto.Message) bool {
	return rpc.Classify(method, request).OfKeys
}
