//go:build acceptance

package acceptance

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// openNeedingLeader sends one request on a stream that requires a leader, and leaves that stream open.
func (c alpnClient) openNeedingLeader(method string, message proto.Message) *http.Response {
	encoded, err := proto.Marshal(message)
	must(c, err)
	body, sender := io.Pipe()
	ctx := harnessContext(c.T, hangsAfter)
	context.AfterFunc(ctx, func() { sender.CloseWithError(errHangs) })
	go sender.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(encoded))), encoded...))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+c.address+method, body)
	must(c, err)
	request.Header.Set("Content-Type", "application/grpc")
	request.Header.Set(rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	response, err := c.transport.RoundTrip(request)
	must(c, err)
	return response
}

func TestStreamsOnAMixedConnectionHearOfALostQuorum(t *testing.T) {
	t.Parallel()
	c, front := start(t, cluster.Config{}), newGatewayTLS(t)
	client := newALPNClient(t, grpcGatewayStart(t, c, front.serverFlags...).address, front.anonymous, []string{"h2", "http/1.1"})
	requests := map[string]proto.Message{
		pb.Watch_Watch_FullMethodName:          createRequest("key"),
		pb.Lease_LeaseKeepAlive_FullMethodName: &pb.LeaseKeepAliveRequest{ID: 1},
	}
	expectNoLeader := func(what string, r *http.Response) {
		defer r.Body.Close()
		_, err := io.Copy(io.Discard, r.Body)
		if got := r.Header.Get("Grpc-Message") + r.Trailer.Get("Grpc-Message"); got != rpctypes.ErrNoLeader.Error() || err != nil {
			t.Errorf("%s %s has ended with %q (%v), want no leader", what, r.Request.URL.Path, got, err)
		}
	}
	var established []*http.Response
	for method, request := range requests {
		established = append(established, client.openNeedingLeader(method, request))
	}

	for _, m := range c.Members() {
		must(t, c.SetPeerFault(m, cluster.Fault{Drop: true}))
	}
	for _, r := range established {
		expectNoLeader("the established", r)
	}
	for method, request := range requests {
		expectNoLeader("a new", client.openNeedingLeader(method, request))
	}
}

// Of each kind of stream there is one for each member. The downloads begin before anybody has noticed the cut.
func TestStreamsInACutOffZoneGetTheAnswersOfItsMember(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const limit = 15 * time.Second
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		needingLeader, watcher := clientv3.WithRequireLeader(ctx), clientv3.NewWatchFromWatchClient
		first, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
		must(t, err)
		near := slices.DeleteFunc(c.Members(), func(m *cluster.Member) bool { return m.ID() == first.Header.MemberId })[0]
		var refused []*timedCall
		for range c.Members() {
			w := watcher(pb.NewWatchClient(conn), nil)
			defer w.Close()
			events := w.Watch(needingLeader, "key")
			refused = append(refused, &timedCall{name: "Watch", run: func() error { return new(<-events).Err() }})
		}
		for range c.Members() {
			receive, err := keepAliveOpener(grantLease(t, conn))(needingLeader, conn)
			must(t, err)
			must(t, receive())
			refused = append(refused, &timedCall{name: "LeaseKeepAlive", run: receive})
		}
		time.Sleep(time.Second)

		isolateZoneOf(t, c, near)
		snapshot := &timedCall{name: "Snapshot", run: func() error { return streamOpener(openSnapshot).receiveAtMost(ctx, conn, 1) }}
		runTogether(cancel, append(refused, snapshot))
		for _, call := range refused {
			if t.Logf("%s: %v", call.name, call); !errors.Is(rpctypes.Error(call.err), rpctypes.ErrNoLeader) || call.took > limit {
				t.Errorf("want no leader within %v", limit)
			}
		}
		if t.Logf("Snapshot: %v", snapshot); snapshot.err != nil || snapshot.took > limit {
			t.Errorf("want its first message within %v", limit)
		}
	})
}

// The slow peers prolong the moment in which the members know no leader, and refuse the streams that move to them.
func TestStreamsThatRequireALeaderOutlastAMoveDuringAnElection(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		needingLeader := clientv3.WithRequireLeader(t.Context())
		var watches []clientv3.WatchChan
		var leases []*rawLease
		for range c.Members() {
			w := clientv3.NewWatchFromWatchClient(pb.NewWatchClient(conn), nil)
			defer w.Close()
			watches = append(watches, w.Watch(needingLeader, "key"))
		}
		for i := 0; via == viaGateway && i < len(c.Members()); i++ { // The library leaves a broken keepalive stream to clientv3.
			leases = append(leases, onceClient{t, conn, needingLeader}.newLease())
			must(t, leases[i].renew())
		}
		leader, followers := leaderOf(t, c), followersOf(t, c)
		must(t, c.Network().Set(followers[0].Name, followers[1].Name, cluster.Fault{Delay: 300 * time.Millisecond}))
		must(t, c.Network().Set(followers[0].Name, leader.Name, cluster.Fault{Delay: 300 * time.Millisecond}))
		must(t, c.Network().Set(followers[1].Name, followers[0].Name, cluster.Fault{Delay: 300 * time.Millisecond}))
		must(t, c.Network().Set(followers[1].Name, leader.Name, cluster.Fault{Delay: 300 * time.Millisecond}))
		leader.Etcd().Stop(10 * time.Second)
		time.Sleep(5 * time.Second)

		w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
		revision := w.put("key", "")
		for _, events := range watches {
			w.expectEvent(events, revision)
		}
		for _, lease := range leases {
			must(t, lease.renew())
		}
	})
}

// An idle client checks the members rarely, so it still takes the partitioned follower for healthy.
func TestIdleClientFindsAMemberWithALeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		lease := clientv3.LeaseID(grantLease(t, leaderOf(t, c).Client().ActiveConnection()))
		must(t, errorOf(leaderOf(t, c).Client().Put(t.Context(), listener{name: lockName}.holderKey(), newsValue)))
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(t.Context()))
		defer cancel()
		var calls []*timedCall
		for name, run := range map[string]func(*clientv3.Client) error{
			"watch": func(cli *clientv3.Client) error {
				r := <-cli.Watch(ctx, "key", clientv3.WithCreatedNotify())
				return r.Err()
			},
			"list": func(cli *clientv3.Client) error {
				return errorOf(pb.NewKVClient(cli.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z")}))
			},
			"renewal": func(cli *clientv3.Client) error {
				return keepAliveOpener(int64(lease)).receiveAtMost(ctx, cli.ActiveConnection(), 1)
			},
			"Observe": func(cli *clientv3.Client) error {
				return listener{conn: cli.ActiveConnection(), name: lockName}.observe(ctx)
			},
			"range stream": func(cli *clientv3.Client) error {
				return streamOpener(openRangeStream).receiveAtMost(ctx, cli.ActiveConnection(), 1)
			},
		} {
			for range 12 {
				cli := newComparedClient(t, c.ClientConfig())
				calls = append(calls, &timedCall{name: name, run: func() error { return run(cli) }})
			}
		}
		time.Sleep(8 * time.Second)
		must(t, c.SetPeerFault(followersOf(t, c)[0], cluster.Fault{Drop: true}))
		time.Sleep(4 * time.Second)
		runTogether(cancel, calls)
		for _, call := range calls {
			if call.err != nil {
				t.Errorf("%s: %v", call.name, call)
			}
		}
	})
}
