//go:build acceptance

package acceptance

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// headerOfStreamedList reads all keys with RangeStream.
func headerOfStreamedList(ctx context.Context, cli *clientv3.Client) (header *pb.ResponseHeader, _ error) {
	stream, err := pb.NewKVClient(cli.ActiveConnection()).RangeStream(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	for err == nil {
		var chunk *pb.RangeStreamResponse
		if chunk, err = stream.Recv(); err == nil {
			header = chunk.GetRangeResponse().GetHeader()
		}
	}
	if err == io.EOF {
		return header, nil
	}
	return nil, err
}

// streamListsAtOnce returns how many of the lists each member has served.
func streamListsAtOnce(t *testing.T, cli *clientv3.Client, count int) map[uint64]int {
	headers, results := make([]*pb.ResponseHeader, count), make(failures, count)
	var listing sync.WaitGroup
	for i := range count {
		listing.Go(func() { headers[i], results[i] = headerOfStreamedList(harnessContext(t, 5*time.Second), cli) })
		time.Sleep(time.Millisecond) // Two picks at the same instant can both choose the least loaded member.
	}
	listing.Wait()
	results.expectNone(t, "lists")
	served := make(map[uint64]int)
	for _, header := range headers {
		served[header.GetMemberId()]++
	}
	return served
}

func TestStreamedListsUseAllMembersAndOutlastTheLeader(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		cli := via.opener(t, c)()
		warmUp(t, clientv3.OpPut("key", "value"), cli)
		setClientFaults(t, c, c.Members(), cluster.Fault{Delay: 5 * time.Millisecond})
		served := streamListsAtOnce(t, cli, 6)
		for _, m := range c.Members() {
			if served[m.ID()] != 2 {
				t.Errorf("%s has served %d of 6 lists, want 2", m.Name, served[m.ID()])
			}
		}
		injectFault(t, fault.Frozen, c, leaderOf(t, c))
		streamListsAtOnce(t, cli, 6)
	})
}

// The writes pass the gateway by, so only the list can tell it their revision.
func TestGRPCGatewayReadsNothingOlderThanAStreamedList(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithLaggingFollower(t, cluster.Config{})
		cli, writer, ctx := viaGateway.opener(t, c)(), leaderOf(t, c).Client(), harnessContext(t, time.Minute)
		for round := range 12 {
			if round%2 == 0 { // Lists and reads take turns, and would otherwise stay in step.
				must(t, errorOf(headerOfStreamedList(ctx, cli)))
			}
			time.Sleep(1100 * time.Millisecond) // The gateway forgets which member was ahead.
			must(t, errorOf(writer.Put(ctx, "key", "value")))
			listed, err := headerOfStreamedList(ctx, cli)
			must(t, err)
			read, err := cli.Get(ctx, "key", clientv3.WithSerializable())
			must(t, err)
			if read.Header.Revision < listed.Revision {
				t.Fatalf("a read has the revision %d after a list of %d", read.Header.Revision, listed.Revision)
			}
		}
	})
}
