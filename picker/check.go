package picker

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// checkQuorum is the route.Check of a policy. Without a token, etcd would log an error for each check that comes with
// the certificate of no user. It is never that of a client of the gateway, who could make it hang for all others.
func (e *endpointSet) checkQuorum(ctx context.Context, ready balancer.Picker) (err error) {
	withConn(ctx, ready, func(conn grpc.ClientConnInterface) {
		login := e.checkLogin.Load()
		_, err = pb.NewKVClient(login.TokenConn(conn)).Range(ctx, rpc.QuorumRead())
		login.Renew(conn) // With shims, the prober makes no call that would log in again.
	})
	if rpc.PassedQuorumRead(err) {
		return nil
	}
	return err
}
