package lock

import (
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestOutdatedTokenGoesToTheCallerAtOnce(t *testing.T) {
	for _, refusal := range []error{rpctypes.ErrGRPCAuthOldRevision, status.Error(codes.Unknown, "auth: revision in header is old")} {
		if isTransient(refusal) {
			t.Errorf("%v: the request is repeated with the same token", refusal)
		}
		if isLastingRejection(refusal) {
			t.Errorf("%v counts as lasting, although a login helps", refusal)
		}
		if got := errorForCaller(t.Context(), refusal); got != refusal {
			t.Errorf("the caller gets %v, want %v", got, refusal)
		}
	}
}
