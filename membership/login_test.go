package membership

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// authServer is a connection to a member that accepts the password "secret" and only the newest token.
type authServer struct {
	grpc.ClientConnInterface
	mu          sync.Mutex
	certificate bool // Status needs no token.
	valid       string
	logins      int
	rejected    int   // Calls with an invalid token.
	answer      error // The answer to calls with the valid token.
}

func (s *authServer) Invoke(ctx context.Context, _ string, args, reply any, _ ...grpc.CallOption) error {
	time.Sleep(time.Millisecond)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if request, ok := args.(*pb.AuthenticateRequest); ok {
		s.logins++
		if request.GetPassword() != "secret" {
			return rpctypes.ErrGRPCAuthFailed
		}
		s.valid = fmt.Sprint("token.", s.logins)
		reply.(*pb.AuthenticateResponse).Token = s.valid
		return nil
	}
	if _, ok := args.(*pb.StatusRequest); ok && s.certificate {
		return nil
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	switch tokens := md.Get(rpctypes.TokenFieldNameGRPC); {
	case len(tokens) == 0:
		return rpctypes.ErrGRPCUserEmpty
	case tokens[0] != s.valid:
		s.rejected++
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	return s.answer
}

func TestConcurrentCallsShareOneLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &authServer{}
		conn := NewLogin("app", "secret").Conn(server)
		for want := 1; want <= 2; want++ {
			var calls sync.WaitGroup
			for range 50 {
				calls.Go(func() {
					if _, err := List(t.Context(), conn); err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()
			if server.logins != want {
				t.Errorf("%d logins, want %d", server.logins, want)
			}
			time.Sleep(5 * time.Minute)
			server.valid = "expired"
		}
	})
}

func TestLoginsAreRateLimited(t *testing.T) {
	for password, limit := range map[string]int{"wrong": 7, "secret": 16} {
		synctest.Test(t, func(t *testing.T) {
			server := &authServer{}
			conn := NewLogin("app", password).Conn(server)
			for range 600 {
				server.valid = "expired"
				if _, err := Status(t.Context(), conn); password == "wrong" && !is(err, rpctypes.ErrGRPCAuthFailed) {
					t.Fatalf("got %v, want the error of the login", err)
				}
				time.Sleep(99 * time.Millisecond)
			}
			if server.logins < 4 || server.logins > limit {
				t.Errorf("password %q: %d logins in a minute, want 4 to %d", password, server.logins, limit)
			}
		})
	}
}

func TestMissingPermissionCausesNoLogin(t *testing.T) {
	server := &authServer{valid: "adopted", answer: rpctypes.ErrGRPCPermissionDenied}
	login := NewLogin("", "")
	login.Adopt("app", "secret", "adopted")
	if _, err := Status(t.Context(), login.Conn(server)); !is(err, server.answer) || server.logins != 0 {
		t.Errorf("got %v after %d logins, want the refusal and no login", err, server.logins)
	}
	if printed := fmt.Sprintf("%v %+v", login, login); strings.Contains(printed, "secret") || strings.Contains(printed, "adopted") {
		t.Errorf("a Login prints as %q", printed)
	}
}

func TestChecksDropARejectedTokenAndNeverLogIn(t *testing.T) {
	server := &authServer{}
	login := NewLogin("", "")
	login.Adopt("app", "secret", "expired")
	for range 3 {
		if _, err := CheckQuorum(t.Context(), login.TokenConn(server)); err != nil {
			t.Fatal(err)
		}
	}
	if server.logins != 0 || server.rejected != 1 {
		t.Errorf("%d logins and %d rejected tokens, want 0 and 1", server.logins, server.rejected)
	}
}

// Status accepts any client certificate, so it would never cause the login that the checks need.
func TestRefusedCheckMakesTheNextCallLogIn(t *testing.T) {
	server := &authServer{certificate: true}
	login := NewLogin("app", "secret")
	for want := range 2 {
		if _, err := Status(t.Context(), login.Conn(server)); err != nil || server.logins != want {
			t.Errorf("got %v after %d logins, want success after %d", err, server.logins, want)
		}
		if _, err := CheckQuorum(t.Context(), login.TokenConn(server)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLoginOutlivesTheCallThatStartedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &authServer{}
		conn := NewLogin("app", "secret").Conn(server)
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Microsecond) // Each call takes 1 ms.
		defer cancel()
		if _, err := Status(ctx, conn); err == nil {
			t.Fatal("the call succeeded after its deadline")
		}
		if _, err := Status(t.Context(), conn); err != nil || server.logins != 1 {
			t.Errorf("got %v after %d logins, want success with the first one", err, server.logins)
		}
	})
}
