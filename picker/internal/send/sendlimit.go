package send

import (
	"fmt"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// markIfAboveSendLimit returns err as an [rpc.UnsentError] if gRPC has refused to send the request because of its size.
//
// The words of the error do not prove that. A server uses the same ones for a response that is above its own limit, after it
// has applied the write. So the error also has to name the size of this request and the limit of this call.
func markIfAboveSendLimit(err error, req message, opts []grpc.CallOption) error {
	request, isProto := req.(proto.Message)
	if !isProto || status.Code(err) != codes.ResourceExhausted {
		return err
	}
	ownRefusal := fmt.Sprintf("trying to send message larger than max (%d vs. %d)", proto.Size(request), sendLimit(opts))
	if status.Convert(err).Message() != ownRefusal {
		return err
	}
	return rpc.UnsentError{Err: err}
}

// sendLimit returns the size of the largest request that gRPC sends with these options. The last one wins.
func sendLimit(opts []grpc.CallOption) int {
	limit := math.MaxInt32
	for _, option := range opts {
		if sizeOption, ok := option.(grpc.MaxSendMsgSizeCallOption); ok {
			limit = sizeOption.MaxSendMsgSize
		}
	}
	return limit
}
