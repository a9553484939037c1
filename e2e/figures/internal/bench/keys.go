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

// writeKeys writes the keys with the numbers below count, perRevision of them at a time, and returns the last revision.
func writeKeys(ctx context.Context, cli *clientv3.Client, key func(int) string, count, valueSize, perRevision int) (revision int64, err error) {
	value := strings.Repeat("v", valueSize)
	puts := make([]clientv3.Op, count)
	for i := range puts {
		puts[i] = clientv3.OpPut(key(i), value)
	}
	for batch := range slices.Chunk(puts, perRevision) {
		response, err := cli.Txn(ctx).Then(batch...).Commit()
		if err != nil {
			return 0, fmt.Errorf("write the keys: %w", err)
		}
		revision = response.Header.Revision
	}
	return revision, nil
}

// expectCount keeps a route from looking good by delivering less than it should.
func expectCount(what string, got, want int) error {
	if got != want {
		return fmt.Errorf("got %d %s: want %d", got, what, want)
	}
	return nil
}
