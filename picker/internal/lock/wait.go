package lock

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/stream/follow"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
	"github.com/quorumwise/quorumwise/picker/internal/token"
)

// awaitDeletion returns when the key that a read waits for may have been deleted, or when its watch cannot continue. The read
// then shows both the key and any error that concerns the caller.
//
// The watch moves like other streams, and that is how a waiting call fails over. It may borrow a token for that, but it only
// wakes the call. The read that can give the caller the lock has the caller's own token.
func (c *call) awaitDeletion(ctx context.Context, read recipe.Read) {
	client := reopen.NewClient(ctx, reopen.Lock, c.channel, send.OptionsOf(c.options))
	stream, err := follow.Open(rpc.AwaitLeader.Replace(ctx), client, deletionWatch{c, read}, 0)
	for err == nil {
		_, err = stream.Next()
	}
	if err != follow.ErrDone && !errors.Is(err, send.ErrClientClosed) {
		c.afterFailedWatch.Wait(ctx)
	}
}

// deletionWatch is the follow.Source of a waiting call, which it does not change.
type deletionWatch struct {
	call *call
	read recipe.Read
}

// Open implements follow.Source.
func (w deletionWatch) Open(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	return w.watchFrom(ctx, placement, w.read.After.Revision)
}

// Reopen implements follow.Source. It reads the queue instead of resuming the watch, whose revision may be compacted or from
// before a restore.
func (w deletionWatch) Reopen(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	c, queue := w.call, &pb.RangeResponse{}
	if !c.hasReachedMember() {
		return nil, follow.ErrDone
	}
	if err := send.Unary(ctx, pb.KV_Range_FullMethodName, w.read.Request, queue, c.channel, chain.Invoke, c.options...); err != nil {
		return nil, err
	}
	if !w.read.StillWaits(queue) {
		return nil, follow.ErrDone
	}
	return w.watchFrom(ctx, placement, queue.GetHeader().GetRevision())
}

// watchFrom creates the watch on a stream of its own. It begins at a revision at which the key still existed, and not at the
// next one. If the start revision is compacted, older releases of etcd accept the watch but lose a deletion at that revision.
func (w deletionWatch) watchFrom(ctx context.Context, config send.StreamConfig, revision int64) (*send.Stream, error) {
	config.Method, config.Open = pb.Watch_Watch_FullMethodName, w.call.openWatchStream
	stream, err := send.OpenStream(ctx, config)
	if err != nil {
		return nil, err
	}
	watch := &pb.WatchCreateRequest{
		Key: w.read.After.Key, StartRevision: revision, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT},
	}
	_ = stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: watch}}) // RecvMsg reports a failure.
	return stream, nil
}

// Receive implements follow.Source.
func (deletionWatch) Receive(stream *send.Stream) (*pb.WatchResponse, error) {
	r := &pb.WatchResponse{}
	switch err := stream.RecvMsg(r); {
	case err != nil:
		return nil, err
	case r.GetCreated() && r.GetCanceled():
		return nil, refusalOf(r.GetCancelReason())
	case len(r.GetEvents()) > 0, r.GetCanceled():
		return nil, follow.ErrDone
	}
	return r, nil
}

// refusalOf trusts only a reason that names the token. The caller has just read the key, and old releases of etcd give
// "permission denied" as the reason for every refusal.
func refusalOf(reason string) error {
	if token.FaultOf(reason) == token.NotAtFault {
		return reopen.ErrUnexplained
	}
	return reopen.Rejection(reason)
}

func (c *call) openWatchStream(ctx context.Context) (grpc.ClientStream, error) {
	return chain.NewStream(ctx, &pb.Watch_ServiceDesc.Streams[0], c.channel, pb.Watch_Watch_FullMethodName, c.options...)
}
