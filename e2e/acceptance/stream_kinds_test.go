//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// This file has the columns of the table in stream_survival_test.go: one way to wait for news on each kind of stream.

type streamKind string

const (
	watchStream    streamKind = "watch"
	renewalStreams streamKind = "renewals"
	observeStream  streamKind = "Observe"
	waitingLock    streamKind = "lock"
)

var streamKinds = []streamKind{watchStream, renewalStreams, observeStream, waitingLock}

const (
	newsValue    = "news"
	renewalPause = 300 * time.Millisecond
)

// listener is an application that waits on one stream, and never opens another.
type listener struct {
	kind  streamKind
	conn  *grpc.ClientConn
	cli   *clientv3.Client // It is nil for a client of the gateway.
	name  string           // That of its lock or election.
	lease int64
	// newsSent ends just before the test writes newsValue to the key of the holder, or deletes that key for a waitingLock.
	newsSent context.Context
}

func (l listener) holderKey() string { return l.name + "/holder" }

// awaitNews returns nil when the news has arrived, or a renewal has succeeded after it.
func (l listener) awaitNews(ctx context.Context) error {
	switch {
	case l.kind == observeStream:
		return l.observe(ctx)
	case l.kind == waitingLock:
		return l.lock(ctx)
	case l.kind == renewalStreams:
		return l.renew(ctx)
	case l.cli != nil:
		return new(<-l.cli.Watch(ctx, l.holderKey())).Err()
	}
	stream, err := pb.NewWatchClient(l.conn).Watch(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(createRequest(l.holderKey())) // Recv reports a failure.
	return rawWatch{stream, nil}.awaitEvent()
}

func (l listener) observe(ctx context.Context) error {
	stream, err := v3electionpb.NewElectionClient(l.conn).Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte(l.name)})
	var r *v3electionpb.LeaderResponse
	for err == nil && string(r.GetKv().GetValue()) != newsValue {
		r, err = stream.Recv()
	}
	return err
}

// lock takes a token error at the waiter's turn for the news. etcd's own RPC has that error too, and the waiter keeps its
// place.
func (l listener) lock(ctx context.Context) error {
	_, err := lockCall.call(ctx, l.conn, l.name, l.lease)
	if l.newsSent.Err() != nil && isTokenError(err) {
		return nil
	}
	return err
}

func isTokenError(err error) bool {
	return err != nil && (strings.Contains(err.Error(), rpctypes.ErrInvalidAuthToken.Error()) || errors.Is(err, rpctypes.ErrGRPCAuthOldRevision))
}

func (l listener) renew(ctx context.Context) error {
	if l.cli != nil {
		return l.keepAlive(ctx)
	}
	stream, err := pb.NewLeaseClient(l.conn).LeaseKeepAlive(ctx)
	for isLast := false; err == nil && !isLast; {
		isLast = !clock.Sleep(l.newsSent, renewalPause)
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: l.lease})
		_, err = stream.Recv()
	}
	return err
}

// keepAlive leaves the renewals to clientv3, which sends them only every few seconds. So it asks whether the lease is alive.
func (l listener) keepAlive(ctx context.Context) error {
	lease, err := l.cli.Grant(ctx, 8)
	if err != nil {
		return err
	}
	renewed, err := l.cli.KeepAlive(ctx, lease.ID)
	for isOpen := err == nil; isOpen; {
		select {
		case _, isOpen = <-renewed:
		case <-l.newsSent.Done():
			return errorOf(l.cli.KeepAliveOnce(ctx, lease.ID))
		}
	}
	return errors.Join(errors.New("the renewals have ended"), err)
}
