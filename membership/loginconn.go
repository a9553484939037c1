package membership

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Conn wraps conn so that calls carry the current auth token. If etcd rejects a unary call for lack of a valid token,
// the wrapper authenticates through conn and retries the call once. If authentication fails, the call returns that
// error.
func (l *Login) Conn(conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	if l == nil {
		return conn
	}
	return loginConn{conn: conn, login: l, logsIn: true}
}

// TokenConn is like [Login.Conn] but never logs in. It is for quorum checks, which pass without a token and must not
// wait for one.
func (l *Login) TokenConn(conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	if l == nil {
		return conn
	}
	return loginConn{conn: conn, login: l}
}

type loginConn struct {
	conn   grpc.ClientConnInterface
	login  *Login
	logsIn bool
}

// Invoke implements [grpc.ClientConnInterface].
func (c loginConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	token := c.login.currentToken()
	if c.logsIn && c.login.wantsToken() {
		// A client certificate may be enough for this call, but the quorum checks need a token and cannot get one.
		token, _ = c.login.obtainToken(ctx, c.conn)
	}
	invoke := func(token string) error { return c.conn.Invoke(withToken(ctx, token), method, args, reply, opts...) }
	err := c.login.callWith(token, invoke)
	if !needsLogin(err, token) {
		return err
	}
	c.login.discard(token)
	if !c.logsIn {
		return err
	}
	token, loginErr := c.login.obtainToken(ctx, c.conn)
	switch {
	case loginErr != nil:
		return loginErr
	case token == "":
		return err
	}
	return invoke(token)
}

// NewStream implements [grpc.ClientConnInterface].
func (c loginConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.conn.NewStream(withToken(ctx, c.login.currentToken()), desc, method, opts...)
}

// needsLogin reports whether a new token could change etcd's answer to a call that carried the given one.
func needsLogin(err error, token string) bool {
	if token == "" {
		// Without a token etcd takes the common name of the client certificate for the user.
		return IsAuthError(err)
	}
	return is(err, rpctypes.ErrGRPCInvalidAuthToken) || IsOutdatedToken(err)
}

// IsAuthError reports whether err is one of etcd's authentication or authorization errors: a missing or unknown user, a
// wrong password, an invalid or outdated token, or a denied permission.
func IsAuthError(err error) bool {
	return refused(err) || is(err, rpctypes.ErrGRPCUserNotFound) || is(err, rpctypes.ErrGRPCAuthFailed)
}

func withToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
}

// TokenOf returns the auth token that etcd will find in the metadata of a call, or "".
func TokenOf(md metadata.MD) string {
	for _, header := range []string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		if values := md[header]; len(values) > 0 {
			return strings.TrimPrefix(values[0], "Bearer ")
		}
	}
	return ""
}
