package lock

import (
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// A member's Unlock deletes the key without a comparison, so a late one can delete the key of the lease's next turn.
func TestUnlockIsLeftToAMemberOnlyIfOurRequestsCannotSucceed(t *testing.T) {
	fromMember := status.Error(codes.Aborted, "the member has run the Unlock")
	overload := status.Error(codes.Unknown, "etcdserver: too many requests") // This is the error of etcd's own Unlock.
	for name, tt := range map[string]struct{ refusal, want error }{
		"the user may not read":    {rpctypes.ErrGRPCPermissionDenied, fromMember},
		"the database is full":     {rpctypes.ErrGRPCNoSpace, fromMember},
		"a message is too large":   {status.Error(codes.ResourceExhausted, "grpc: received message larger than max"), fromMember},
		"the token has expired":    {rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCInvalidAuthToken},
		"the member is overloaded": {rpctypes.ErrGRPCRequestTooManyRequests, overload},
		"a proxy says so":          {rpctypes.ErrTooManyRequests, overload}, // grpc-proxy loses the code.
	} {
		synctest.Test(t, func(t *testing.T) {
			channel := channelFailingWith(t, func(method string) error {
				if method == rpc.UnlockMethod {
					return fromMember
				}
				return tt.refusal
			})
			request, err := proto.Marshal(asMessage(&unlockRequest{Key: []byte("name/1")}))
			if err != nil {
				t.Fatal(err)
			}
			_, err = newCall(t.Context(), chain.Call{Method: rpc.UnlockMethod, Channel: channel}, request).unlock(t.Context())
			if !proto.Equal(status.Convert(err).Proto(), status.Convert(tt.want).Proto()) {
				t.Errorf("%s: got %v, want %v", name, err, tt.want)
			}
		})
	}
}
