package lock

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// etcd's grpc-proxy can add a namespace to every key, but adds none in the lock and election RPCs. Our recipe would
// queue in that namespace, and so not see who holds the lock through the proxy's own RPC. So the first call of a channel
// finds out whether there is a namespace, and then the RPCs are left to the proxy.

// namespaceRecheck is how often a channel with a namespace is probed again. The application may replace the proxy by members.
const namespaceRecheck = time.Minute

// namespaceProbe compares the empty key. A member rejects that before it looks at the token, and needs no quorum for it.
// With a namespace before it, the key is no longer empty.
var namespaceProbe = &pb.TxnRequest{Compare: []*pb.Compare{{}}}

// hasNamespace reports whether a grpc-proxy adds a namespace to the keys of this channel. The first call of a channel finds
// that out with [namespaceProbe], and a channel with a namespace is probed again after namespaceRecheck.
//
// An error that says nothing about a namespace fails the call, and the next call probes again. A guess would either let a
// lock have two queues, or cost all later calls their failover.
func (c *call) hasNamespace(ctx context.Context) (bool, error) {
	if known := c.state.namespaceFinding(); !known.at.IsZero() && (!known.exists || time.Since(known.at) < namespaceRecheck) {
		return known.exists, nil
	}
	_, err := request[pb.TxnResponse](ctx, c, pb.KV_Txn_FullMethodName, namespaceProbe)
	switch answer := rpctypes.Error(err); {
	case errors.Is(answer, rpctypes.ErrEmptyKey):
		c.state.noteNamespace(false)
		return false, nil
	case errors.Is(answer, rpctypes.ErrNoSpace):
		return false, nil // etcd 3.4 then rejects every Txn, so the recipe cannot queue in the wrong place.
	case err == nil, errors.Is(answer, rpctypes.ErrPermissionDenied): // etcd checks permissions only for a key that is not empty.
		c.state.noteNamespace(true)
		return true, nil
	}
	return false, err
}
