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

// read returns the queue. If the step names a key ahead, read first waits until that key may have been deleted, or until its
// watch cannot continue. The result then shows both the key and any error that concerns the caller.
func (c *call) read(ctx context.Context, read recipe.Read) (*pb.RangeResponse, error) {
	if read.After != nil {
		c.hasWaited.Store(true)
		if queue := c.awaitDeletion(ctx, read); queue != nil {
			return queue, nil
		}
	}
	return request[pb.RangeResponse](ctx, c, pb.KV_Range_FullMethodName, read.Request)
}

// awaitDeletion returns the queue if the read that follows the creation of a watch has found it changed. Otherwise it returns
// nil when the watch ends, and the caller has to read the queue.
//
// The watch moves like other streams, and that is how a waiting call fails over. It may borrow a token for that, but then it only
// wakes the call. The read that can give the caller the lock has the caller's own token.
func (c *call) awaitDeletion(ctx context.Context, read recipe.Read) *pb.RangeResponse {
	client := reopen.NewClient(ctx, reopen.Lock, c.channel, send.OptionsOf(c.options))
	stream, err := follow.Open(rpc.AwaitLeader.Replace(ctx), client, deletionWatch{c, read}, 0)
	for err == nil {
		var queue follow.Response[*pb.RangeResponse]
		queue, err = stream.Next()
		if err != nil || read.StillWaits(queue.Message) {
			continue
		}
		stream.Close()
		if queue.IsBorrowed {
			return nil
		}
		return queue.Message
	}
	if err != follow.ErrDone && !errors.Is(err, send.ErrClientClosed) {
		c.afterFailedWatch.Wait(ctx)
	}
	return nil
}

// deletionWatch is the follow.Source of a waiting call, which it does not change.
type deletionWatch struct {
	call *call
	read recipe.Read
}

// Open implements follow.Source. It creates the watch on a stream of its own.
//
// The watch has no start revision. etcd serves a watch that begins in the past only every 100 ms, and that revision could be
// compacted or from before a restore. [deletionWatch.Receive] finds a deletion that has preceded the watch.
func (w deletionWatch) Open(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	placement.Method = pb.Watch_Watch_FullMethodName
	placement.Open = w.call.openWatchStream
	stream, err := send.OpenStream(ctx, placement)
	if err != nil {
		return nil, err
	}
	watch := &pb.WatchCreateRequest{Key: w.read.After, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}}
	_ = stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: watch}}) // RecvMsg reports a failure.
	return stream, nil
}

// Reopen implements follow.Source.
func (w deletionWatch) Reopen(ctx context.Context, placement send.StreamConfig) (*send.Stream, error) {
	if !w.call.hasReachedMember() {
		return nil, follow.ErrDone
	}
	return w.Open(ctx, placement)
}

// Receive implements follow.Source. Its only response is the queue, which it reads once a member has created the watch. That
// read is linearizable, so any deletion shows in the queue or in the watch.
func (w deletionWatch) Receive(stream *send.Stream) (*pb.RangeResponse, error) {
	for {
		r := &pb.WatchResponse{}
		switch err := stream.RecvMsg(r); {
		case err != nil:
			return nil, err
		case r.GetCreated() && r.GetCanceled():
			return nil, refusalOf(r.GetCancelReason())
		case len(r.GetEvents()) > 0, r.GetCanceled():
			return nil, follow.ErrDone
		case r.GetCreated():
			return w.readQueue(stream.CallerContext())
		}
	}
}

func (w deletionWatch) readQueue(ctx context.Context) (*pb.RangeResponse, error) {
	queue := &pb.RangeResponse{}
	err := send.Unary(ctx, pb.KV_Range_FullMethodName, w.read.Request, queue, w.call.channel, chain.Invoke, w.call.options...)
	return queue, err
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
