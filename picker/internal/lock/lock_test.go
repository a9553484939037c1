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

// releaseRPC is a call that gives up a key.
type releaseRPC struct {
	method  string
	release service
	request proto.Message
}

// releasesOf returns an Unlock and a Resign for the key.
func releasesOf(key []byte, createRevision int64) []releaseRPC {
	return []releaseRPC{
		{rpc.UnlockMethod, (*call).unlock, asMessage(&unlockRequest{Key: key})},
		{rpc.ResignMethod, (*call).resign, asMessage(&resignRequest{Leader: &leaderKey{Key: key, Rev: createRevision}})},
	}
}

// A member's Unlock deletes the key without a comparison, so a late one can delete the key of the lease's next turn.
func TestUnlockIsLeftToAMemberOnlyIfOurRequestsCannotSucceed(t *testing.T) {
	fromMember := status.Error(codes.Aborted, "the member has run the Unlock")
	overload := status.Error(codes.Unknown, "etcdserver: too many requests") // This is the error of etcd's own Unlock.
	for name, tt := range map[string]struct{ refusal, want error }{
		"the user may not read":    {rpctypes.ErrGRPCPermissionDenied, fromMember},
		"the database is full":     {rpctypes.ErrGRPCNoSpace, fromMember},
		"a message is too large":   {status.Error(codes.ResourceExhausted, "grpc: received message larger than max"), fromMember},
		"the member is lost":       {errBroken, errBroken},
		"the token has expired":    {rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCInvalidAuthToken},
		"the member is overloaded": {rpctypes.ErrGRPCRequestTooManyRequests, overload},
		"a proxy says so":          {rpctypes.ErrTooManyRequests, overload}, // grpc-proxy loses the code.
	} {
		for _, r := range releasesOf([]byte("name/1"), 2) {
			synctest.Test(t, func(t *testing.T) {
				channel := channelFailingWith(t, func(method string) error {
					if method == r.method {
						return fromMember
					}
					return tt.refusal
				})
				request, err := proto.Marshal(r.request)
				if err != nil {
					t.Fatal(err)
				}
				_, err = r.release(newCall(t.Context(), chain.Call{Method: r.method, Channel: channel}, request), t.Context())
				if !proto.Equal(status.Convert(err).Proto(), status.Convert(tt.want).Proto()) {
					t.Errorf("%s, %s: got %v, want %v", r.method, name, err, tt.want)
				}
			})
		}
	}
}
