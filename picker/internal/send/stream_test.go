package send_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/send"
	"github.com/quorumwise/quorumwise/picker/internal/teststream"
)

// An overdue stream has its token probed, and is ended if the member seems to hold that.
func TestOnlyAStreamWithoutAResponseBecomesOverdue(t *testing.T) {
	for _, responds := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var cluster teststream.Cluster
			stream, err := send.OpenStream(t.Context(), send.StreamConfig{Method: pb.Lease_LeaseKeepAlive_FullMethodName, Open: cluster.Open})
			if err != nil {
				t.Fatal(err)
			}
			var isOverdue atomic.Bool
			stream.Attempt().AwaitResponse(time.Second, func(*inflight.Wait) { isOverdue.Store(true) })
			if responds {
				cluster.NewestStream().Respond(&pb.LeaseKeepAliveResponse{})
				if err := stream.RecvMsg(&pb.LeaseKeepAliveResponse{}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(2 * time.Second)
			if isOverdue.Load() == responds {
				t.Errorf("the member has responded: %t; the stream is overdue: %t", responds, isOverdue.Load())
			}
		})
	}
}

func TestOnlyDownloadsAndRenewalsWithAShortDeadlineAreBrief(t *testing.T) {
	for _, tt := range []struct {
		method  string
		timeout time.Duration
		isBrief bool
	}{
		{pb.Maintenance_Snapshot_FullMethodName, time.Hour, true},
		{pb.Lease_LeaseKeepAlive_FullMethodName, 15 * time.Second, true},
		{pb.Lease_LeaseKeepAlive_FullMethodName, time.Minute, false},
		{pb.Watch_Watch_FullMethodName, time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var cluster teststream.Cluster
			ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
			defer cancel()
			stream, err := send.OpenStream(ctx, send.StreamConfig{Method: tt.method, Open: cluster.Open})
			if err != nil {
				t.Fatal(err)
			}
			if isLasting := stream.Attempt().IsLasting(); isLasting == tt.isBrief {
				t.Errorf("%+v: the stream counts as lasting: %t", tt, isLasting)
			}
		})
	}
}
