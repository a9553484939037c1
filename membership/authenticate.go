package membership

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// Authenticate logs in through conn now, instead of when etcd first refuses a call, so that a command can report a
// wrong password before it acts. It succeeds if there is a token already, or if authentication is disabled.
func (l *Login) Authenticate(ctx context.Context, conn grpc.ClientConnInterface) error {
	if l == nil {
		return nil
	}
	_, err := l.obtainToken(ctx, conn)
	if is(err, rpctypes.ErrGRPCAuthNotEnabled) {
		return nil
	}
	return err
}
