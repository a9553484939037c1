package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestOutdatedTokenPassesACheckAndIsReplaced(t *testing.T) {
	for _, refusal := range []error{rpctypes.ErrGRPCAuthOldRevision, status.Error(codes.Unknown, "auth: revision in header is old")} {
		synctest.Test(t, func(t *testing.T) {
			server, login := &authServer{}, NewLogin("app", "secret")
			if _, err := List(t.Context(), login.Conn(server)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			server.answer = refusal
			if _, err := CheckQuorum(t.Context(), login.TokenConn(server)); err != nil {
				t.Errorf("the quorum check fails with %v", err)
			}
			server.answer = nil
			if _, err := List(t.Context(), login.Conn(server)); err != nil || server.logins != 2 {
				t.Errorf("after %v: got %v and %d logins, want a second login", refusal, err, server.logins)
			}
		})
	}
}

func TestErrorThatQuotesAnOutdatedTokenIsNoRefusal(t *testing.T) {
	if err := status.Error(codes.Unavailable, "left the member: auth: revision in header is old"); IsAuthError(err) {
		t.Errorf("%v counts as etcd's answer", err)
	}
}
