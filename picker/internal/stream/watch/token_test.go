package watch

import (
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestWrongTokenWhileTheClockIsSetBack(t *testing.T) {
	var f tokenRejections
	refused := &pb.WatchResponse{CancelReason: rpctypes.ErrGRPCInvalidAuthToken.Error()}
	now := time.Now()
	f.shouldReopen(now, refused)
	if f.shouldReopen(now.Add(-time.Hour), refused) {
		t.Error("a watch is opened again, and will be for an hour")
	}
}
