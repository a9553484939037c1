package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// These tests cover the retry that users copy from the example and the manual.

// failingTxns fails the given number of transactions, and answers the rest.
type failingTxns struct {
	pb.KVClient
	err                error
	failures, attempts int
	found              string // Unless it is empty, the comparison fails and the key has this value.
}

func (f *failingTxns) Txn(context.Context, *pb.TxnRequest, ...grpc.CallOption) (*pb.TxnResponse, error) {
	if f.attempts++; f.attempts <= f.failures {
		return nil, f.err
	}
	read := &pb.ResponseOp_ResponseRange{ResponseRange: &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: []byte(f.found)}}}}
	return &pb.TxnResponse{Succeeded: f.found == "", Responses: []*pb.ResponseOp{{Response: read}}}, nil
}

func TestExampleRetriesWithBackoffUntilItsDeadline(t *testing.T) {
	const lasting = 1000
	for name, tt := range map[string]struct {
		txns     failingTxns
		want     error
		attempts int
		takes    time.Duration
	}{
		"an election":     {failingTxns{err: rpctypes.ErrGRPCTimeout, failures: 2}, nil, 3, 150 * time.Millisecond},
		"an outage":       {failingTxns{err: rpctypes.ErrGRPCTimeout, failures: lasting}, rpctypes.ErrTimeout, 20, 30 * time.Second},
		"a full database": {failingTxns{err: rpctypes.ErrGRPCNoSpace, failures: lasting}, rpctypes.ErrNoSpace, 1, 0},
		"a refusal":       {failingTxns{err: rpctypes.ErrGRPCPermissionDenied, failures: lasting}, rpctypes.ErrPermissionDenied, 1, 0},
	} {
		inNetwork(t, func(t *testing.T, n *network) {
			cli := n.connect(t, clientv3.Config{})
			cli.KV = clientv3.NewKVFromKVClient(&tt.txns, cli)
			began := time.Now()
			swapped, err := compareAndSwap(t.Context(), cli, "key", "value", 0)
			if !errors.Is(err, tt.want) || swapped != (tt.want == nil) {
				t.Errorf("%s: got %t and %v, want the error %v", name, swapped, err, tt.want)
			}
			if took := time.Since(began); tt.txns.attempts != tt.attempts || took != tt.takes {
				t.Errorf("%s: %d attempts in %v, want %d in %v", name, tt.txns.attempts, took, tt.attempts, tt.takes)
			}
		})
	}
}

func TestExampleClaimsOnlyItsOwnWrite(t *testing.T) {
	for name, tt := range map[string]struct {
		txns failingTxns
		want bool
	}{
		"another writer has written the same value":  {failingTxns{found: "value"}, false},
		"the response to the first attempt was lost": {failingTxns{err: rpctypes.ErrGRPCTimeout, failures: 1, found: "value"}, true},
		"another writer has overtaken the retry":     {failingTxns{err: rpctypes.ErrGRPCTimeout, failures: 1, found: "other"}, false},
	} {
		inNetwork(t, func(t *testing.T, n *network) {
			cli := n.connect(t, clientv3.Config{})
			cli.KV = clientv3.NewKVFromKVClient(&tt.txns, cli)
			if swapped, err := compareAndSwap(t.Context(), cli, "key", "value", 0); swapped != tt.want || err != nil {
				t.Errorf("%s: got %t and %v, want %t", name, swapped, err, tt.want)
			}
		})
	}
}

func TestExampleDoesNotRetryOnAClosedClient(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		cli := n.connect(t, clientv3.Config{})
		cli.Close()
		began := time.Now()
		// clientv3 makes its own attempts first, within the deadline of our first one.
		if _, err := compareAndSwap(t.Context(), cli, "key", "value", 0); err == nil || time.Since(began) > 5*time.Second {
			t.Errorf("got %v after %v, want the error of the first attempt", err, time.Since(began))
		}
	})
}
