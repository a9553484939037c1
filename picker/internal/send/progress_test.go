package send

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// answeringStream takes a moment to return its response.
type answeringStream struct {
	grpc.ClientStream
	response *pb.WatchResponse
}

const answerTime = 100 * time.Millisecond

func (answeringStream) SendMsg(any) error { return nil }

func (s answeringStream) RecvMsg(m any) error {
	time.Sleep(answerTime)
	proto.Merge(m.(*pb.WatchResponse), s.response)
	return nil
}

func watchOn(conn *inflight.Conn) *inflight.Call {
	c := inflight.NewCall(context.Background(), rpc.Request{Kind: rpc.Watch})
	c.Track(conn, inflight.Placement{})
	return c
}

func TestOnlyAFreshProgressReplyStandsForTheStreamsOfItsConnection(t *testing.T) {
	header := &pb.ResponseHeader{Revision: 5}
	for name, tt := range map[string]struct {
		response *pb.WatchResponse
		readLate bool
		want     int64
	}{
		"a reply":                  {&pb.WatchResponse{Header: header, WatchId: -1}, false, 5},
		"a reply that has queued":  {&pb.WatchResponse{Header: header, WatchId: -1}, true, 0},
		"a response for one watch": {&pb.WatchResponse{Header: header}, false, 0},
		"a refusal":                {&pb.WatchResponse{Header: header, WatchId: -1, Created: true, Canceled: true}, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn, requested := &inflight.Conn{}, time.Now()
			asking := &Stream{ClientStream: answeringStream{response: tt.response}, call: watchOn(conn)}
			beside, elsewhere := &Stream{call: watchOn(conn)}, &Stream{call: watchOn(&inflight.Conn{})}
			go func() {
				if tt.readLate {
					time.Sleep(answerTime)
				}
				_ = asking.RecvMsg(&pb.WatchResponse{})
			}()
			synctest.Wait()
			_ = asking.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
			time.Sleep(3 * answerTime)
			if got := beside.MemberRevision(time.Now()); got != tt.want {
				t.Errorf("after %s, a stream on the connection gets revision %d, want %d", name, got, tt.want)
			}
			if other, old := elsewhere.MemberRevision(time.Now()), beside.MemberRevision(requested.Add(ProgressLifetime)); other != 0 || old != 0 {
				t.Errorf("after %s, another connection gets revision %d and a later tick %d, want none", name, other, old)
			}
		})
	}
}
