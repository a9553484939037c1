package lock

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/picker/internal/chain"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/recipe"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/send"
)

// awaitDeletion returns when the key may have been deleted. It does not resume a watch that has ended, for whatever
// reason, because the read of the queue that follows shows both the key and any error that concerns the caller.
//
// The policy ends the stream when its member is ejected or drains, and that is how a waiting call fails over.
func (c *call) awaitDeletion(ctx context.Context, deletion *recipe.Deletion) {
	// The watch begins at a revision at which the key still existed, and not at the next one. If the start revision is
	// compacted, older releases of etcd accept the watch but lose a deletion at that revision.
	watch := &pb.WatchCreateRequest{
		Key: deletion.Key, StartRevision: deletion.Revision, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT},
	}
	var refusers inflight.Refusers
	for tryAnother := true; tryAnother; {
		stream, last, err := c.watchOnce(ctx, watch, refusers)
		switch {
		case err == nil && !isRefusedWatch(last):
			return
		case err == nil:
			// A member that has restarted does not know the token. It has the fewest streams, so it would be picked again.
			refusers, tryAnother = stream.Refused(refusers)
		case errors.Is(err, send.ErrClientClosed):
			return
		default:
			tryAnother = false
		}
	}
	c.afterFailedWatch.Wait(ctx)
}

func isRefusedWatch(r *pb.WatchResponse) bool { return r.GetCreated() && r.GetCanceled() }

// watchOnce creates a watch on a stream of its own, and returns the first response that has an event or ends the watch.
// The stream is closed by then, and nil if it could not be opened.
func (c *call) watchOnce(ctx context.Context, watch *pb.WatchCreateRequest, refusers inflight.Refusers) (*send.Stream, *pb.WatchResponse, error) {
	ctx, cancel := context.WithCancel(rpc.AwaitLeader.Replace(ctx))
	defer cancel()
	stream, err := send.OpenStream(ctx, send.StreamConfig{Method: pb.Watch_Watch_FullMethodName, Open: c.openWatchStream, Refusers: refusers})
	if err != nil {
		return nil, nil, err
	}
	_ = stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: watch}}) // RecvMsg reports a failure.
	for {
		response := &pb.WatchResponse{}
		if err := stream.RecvMsg(response); err != nil || len(response.GetEvents()) > 0 || response.GetCanceled() {
			return stream, response, err
		}
	}
}

func (c *call) openWatchStream(ctx context.Context) (grpc.ClientStream, error) {
	return chain.NewStream(ctx, &pb.Watch_ServiceDesc.Streams[0], c.channel, pb.Watch_Watch_FullMethodName, c.options...)
}
