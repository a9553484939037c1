package conns

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// CheckQuorum makes the quorum check that a write waits for, on the connection that ready picks. It returns nil if the
// member has a quorum. Package route decides when a write needs this check.
//
// login is the gateway's own, or nil for clientv3, which adds its token to every call on a connection. Without any token,
// etcd would log an error for each check whose client certificate names no user. The token of a client of the gateway is
// never used: with one that the member waits for, that client could make the check hang for all others.
func CheckQuorum(ctx context.Context, ready balancer.Picker, login *membership.Login) (err error) {
	callDirectly(ready, func(conn grpc.ClientConnInterface) {
		_, err = pb.NewKVClient(login.TokenConn(conn)).Range(ctx, rpc.QuorumRead())
		login.Renew(conn) // The prober would renew an expired token at its next check, but with shims it makes none.
	})
	if rpc.PassedQuorumRead(err) {
		return nil
	}
	return err
}
