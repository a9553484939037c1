package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// listPrefix begins the keys that lists and catch-ups read.
const listPrefix = "/list/"

// listValueSize is the size of a value unless a load says otherwise, so that 1,000 keys make a list of 1 MB.
const listValueSize = 1000

func listKey(i int) string { return fmt.Sprintf("%s%05d", listPrefix, i) }

// listRequest asks for the first keys under [listPrefix].
func listRequest(keys int) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(listKey(0)), RangeEnd: []byte(listKey(keys))}
}

// createRequest wraps a request for a watch as its stream carries it.
func createRequest(create *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}

// writeList writes the first keys under [listPrefix], with the given number of them in each revision.
func writeList(ctx context.Context, cli *clientv3.Client, keys, valueSize, perRevision int) error {
	value := strings.Repeat("v", valueSize)
	puts := make([]clientv3.Op, keys)
	for i := range puts {
		puts[i] = clientv3.OpPut(listKey(i), value)
	}
	for batch := range slices.Chunk(puts, perRevision) {
		if _, err := cli.Txn(ctx).Then(batch...).Commit(); err != nil {
			return fmt.Errorf("write the keys: %w", err)
		}
	}
	return nil
}

// expectCount keeps a route from looking good by delivering less than it should.
func expectCount(what string, got, want int) error {
	if got != want {
		return fmt.Errorf("got %d %s: want %d", got, what, want)
	}
	return nil
}
