package membership

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// slowServer delays each call by a time that can depend on its tokens.
type slowServer struct {
	authServer
	delay func(tokens []string) time.Duration
}

func (s *slowServer) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	md, _ := metadata.FromOutgoingContext(ctx)
	select {
	case <-time.After(s.delay(md.Get(rpctypes.TokenFieldNameGRPC))):
	case <-ctx.Done():
	}
	return s.authServer.Invoke(ctx, method, args, reply, opts...)
}

func TestOnlyATokenThatHangsIsReplaced(t *testing.T) {
	for name, tt := range map[string]struct {
		withOldToken, without time.Duration
		logins                int
	}{
		"restore":  {time.Hour, 0, 1},
		"outage":   {time.Hour, time.Hour, 0},
		"overload": {1500 * time.Millisecond, 1500 * time.Millisecond, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &slowServer{authServer: authServer{valid: "old"}, delay: func(tokens []string) time.Duration {
				if slices.Contains(tokens, "old") {
					return tt.withOldToken
				}
				return tt.without
			}}
			login := NewLogin("", "")
			login.Adopt("app", "secret", "old")
			for _, timeout := range []time.Duration{time.Second, 4 * time.Second, 4 * time.Second} {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				_, _ = List(ctx, login.Conn(server))
				cancel()
			}
			server.delay = func([]string) time.Duration { return 0 }
			time.Sleep(time.Minute)
			if _, err := List(t.Context(), login.Conn(server)); err != nil || server.logins != tt.logins {
				t.Errorf("%s: %d logins (%v), want %d", name, server.logins, err, tt.logins)
			}
		})
	}
}
