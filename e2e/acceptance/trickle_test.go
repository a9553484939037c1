//go:build acceptance

package acceptance

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// A partitioned member still sends whatever needs no quorum. None of that may keep a read there.

// readSteadily begins a read twice a second, each with a deadline of 5 s.
func readSteadily(ctx context.Context, conn *grpc.ClientConn, length time.Duration) failures {
	const interval = 500 * time.Millisecond
	results := make(failures, length/interval)
	var reading sync.WaitGroup
	for i := range results {
		reading.Go(func() {
			results[i] = within(ctx, 5*time.Second, func(ctx context.Context) error {
				return errorOf(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("key")}))
			})
		})
		time.Sleep(interval)
	}
	reading.Wait()
	return results
}

// The gateway probes a member for the tokens of its overdue calls, and shows each token to all members regularly.
func TestReadsOfManyTokensLeaveAPartitionedLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const clients = 300
		c := start(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		setClientFaults(t, c, c.Members(), cluster.Fault{Delay: 35 * time.Millisecond})
		g, leader := grpcGatewayStart(t, c), leaderOf(t, c)
		results := make([]failures, clients)
		var running sync.WaitGroup
		for i := range results {
			running.Go(func() {
				conn := rawDial(t, g.address, nil)
				ctx, _ := logIn(t, conn, cluster.AppUser, cluster.AppPassword)
				results[i] = readSteadily(ctx, conn, 4*time.Second)
			})
			time.Sleep(500 * time.Millisecond / clients)
		}
		time.Sleep(time.Second)
		injectFault(t, fault.Cut, c, leader)
		running.Wait()
		slices.Concat(results...).expectNone(t, "reads")
	})
}

func TestReadsLeaveAPartitionedLeaderWhateverElseItSends(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		cfg := c.ClientConfig()
		for i, m := range c.Members() {
			cfg.Endpoints[i] = tricklingEndpoint(t, c, m, cluster.GatewayPort+10+cluster.Port(i))
		}
		var conn *grpc.ClientConn
		if via == viaGateway {
			conn = rawDial(t, gatewayStart(t, c, cfg.Endpoints, "--grpc").address, nil)
		} else {
			conn = newClient(t, cfg).ActiveConnection()
		}
		readSteadily(t.Context(), conn, 2*time.Second).expectNone(t, "reads before the partition")
		injectFault(t, fault.Cut, c, leaderOf(t, c))
		readSteadily(t.Context(), conn, 5*time.Second).expectNone(t, "reads")
	})
}

func TestReadsLeaveAPartitionedMemberThatStillSendsAList(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		storeValue(t, c, "large", 1_000_000)
		cli, small := newClient(t, c.ClientConfig()), clientv3.OpGet("small", clientv3.WithPrefix())
		warmUp(t, small, cli)
		limitResponses(t, c, 1_000_000, c.Members()...)
		lists := make(failures, len(c.Members()))
		var listing sync.WaitGroup
		for i := range lists {
			listing.Go(func() {
				// A list takes 8 s, so it has no time to start again beside another.
				lists[i] = within(t.Context(), 12*time.Second, func(ctx context.Context) error {
					return errorOf(cli.Get(ctx, "large", clientv3.WithPrefix()))
				})
			})
		}
		time.Sleep(10 * time.Millisecond) // Each member has one list now.
		awaitReads := startAtRate(cli, 20, 5*time.Second, small)
		time.Sleep(time.Second)
		injectFault(t, fault.Cut, c, followersOf(t, c)[0])
		awaitReads().expectSuccessWithin(t, fixedRateDeadline, "small reads")
		listing.Wait()
		lists.expectNone(t, "lists")
	})
}

// A download cannot move once its headers have arrived, so etcd must not send those before it has a quorum.
func TestDownloadsLeaveAPartitionedMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		conn := newClient(t, c.ClientConfig()).ActiveConnection()
		readSteadily(t.Context(), conn, time.Second).expectNone(t, "reads before the partition")
		injectFault(t, fault.Cut, c, followersOf(t, c)[0])
		for range c.Members() {
			must(t, within(t.Context(), 5*time.Second, func(ctx context.Context) error {
				stream, err := pb.NewKVClient(conn).RangeStream(ctx, &pb.RangeRequest{Key: []byte("key")})
				if err != nil {
					return err
				}
				return errorOf(stream.Recv())
			}))
		}
	})
}

// tricklingEndpoint returns an endpoint of the member whose connections are never silent.
func tricklingEndpoint(t *testing.T, c *cluster.Cluster, m *cluster.Member, port cluster.Port) string {
	return relayedEndpoint(t, c, m, port, func(near, far net.Conn) {
		go copyWithTrickle(near, far)
		_, _ = io.Copy(far, near)
		far.Close()
	})
}

// copyWithTrickle copies HTTP/2 frames, and adds one that its receiver ignores after each pause of 20 ms.
func copyWithTrickle(to, from net.Conn) {
	defer to.Close()
	frames := make(chan []byte)
	go readFrames(from, frames)
	_, _ = to.Write(<-frames) // The settings have to come first.
	for {
		select {
		case frame, open := <-frames:
			if !open {
				return
			}
			_, _ = to.Write(frame)
		case <-time.After(20 * time.Millisecond):
			_ = http2.NewFramer(to, nil).WritePing(true, [8]byte{})
		}
	}
}

func readFrames(from io.Reader, frames chan<- []byte) {
	defer close(frames)
	for {
		var frame bytes.Buffer
		header, err := http2.ReadFrameHeader(io.TeeReader(from, &frame))
		if err != nil {
			return
		}
		if _, err := io.CopyN(&frame, from, int64(header.Length)); err != nil {
			return
		}
		frames <- frame.Bytes()
	}
}
