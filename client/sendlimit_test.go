package client_test

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestWriteAboveTheSendLimitIsKnownToHaveFailed(t *testing.T) {
	using(t, func(t *testing.T, _ *fakemember.Cluster, cli *clientv3.Client) {
		large := strings.Repeat("v", 2<<20)
		_, putErr := cli.Put(t.Context(), "key", large)
		_, deleteErr := cli.Delete(t.Context(), large)
		_, txnErr := cli.Txn(t.Context()).Then(clientv3.OpPut("key", large)).Commit()
		for _, err := range []error{putErr, deleteErr, txnErr} {
			if status.Code(err) != codes.ResourceExhausted || client.OutcomeUnknown(err) {
				t.Errorf("got %v, want gRPC's error with a known outcome", err)
			}
		}
	})
}

func TestWriteWhoseResponseIsTooLargeHasAnUnknownOutcome(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		kv, put := pb.NewKVClient(cli.ActiveConnection()), &pb.PutRequest{Key: []byte("key"), PrevKv: true}
		_, receiveErr := kv.Put(t.Context(), put, grpc.MaxCallRecvMsgSize(1))
		// A server that cannot send its response uses the words of a client that cannot send its request.
		c.Set(func() {
			for _, m := range c.Members {
				m.Writes = status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. 4)", proto.Size(put))
			}
		})
		_, sendErr := kv.Put(t.Context(), put, grpc.MaxCallSendMsgSize(100))
		for _, err := range []error{receiveErr, sendErr} {
			if status.Code(err) != codes.ResourceExhausted || !client.OutcomeUnknown(err) {
				t.Errorf("got %v, want gRPC's error with an unknown outcome", err)
			}
		}
	})
}
