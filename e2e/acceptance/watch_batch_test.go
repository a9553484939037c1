//go:build acceptance

package acceptance

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// takeOneResponse watches the key "key" from a revision, and disconnects after the first events.
func (c *jsonClient) takeOneResponse(from int64) *pb.WatchResponse {
	c.t.Helper()
	response, err := c.send("/v3/watch", fmt.Sprintf(`{"create_request":{"key":"a2V5","start_revision":%d}}`, from))
	must(c.t, err)
	defer response.Body.Close()
	for w := (jsonWatch{lines: bufio.NewReader(response.Body)}); ; {
		r, err := w.next()
		if must(c.t, err); len(r.Events) > 0 {
			return r
		}
	}
}

// Each new watch waits up to 100 ms for etcd to send its history, so the number of responses decides how far behind such a
// client falls.
func TestClientThatTakesOneResponsePerWatchCatchesUpAsFastAsAtAMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const changes = 300
		c := start(t, cluster.Config{Members: 1})
		g, w := grpcGatewayStart(t, c), &watchTest{T: t, admin: leaderOf(t, c).Client()}
		var revisions []int64
		for range changes {
			revisions = append(revisions, w.put("key", "value"))
		}
		countWatches := func(address string) (watches int) {
			app, began := newJSONClient(t, address, nil, false), time.Now()
			for next := revisions[0]; next <= revisions[changes-1]; watches++ {
				events := app.takeOneResponse(next).Events
				next = events[len(events)-1].Kv.ModRevision + 1
			}
			t.Logf("%s: %d watches in %v", address, watches, time.Since(began))
			return watches
		}
		if direct, ours := countWatches(strings.TrimPrefix(c.Members()[0].Endpoint(), "http://")), countWatches(g.address); ours != direct {
			t.Errorf("the client has needed %d watches, and %d at the member", ours, direct)
		}
	})
}

// The new gateway cannot tell this from a client that asks for history. On a connection of its own, the client would have
// missed nothing.
func TestWatchWithASmallReceiveLimitOutlastsARestartOfTheGateway(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const changes, valueSize = 30, 20_000
		c := start(t, cluster.Config{Members: 1})
		g, w := grpcGatewayStart(t, c), &watchTest{T: t, admin: leaderOf(t, c).Client()}
		cfg := g.plainConfig()
		cfg.MaxCallRecvMsgSize = 100_000
		responses := newOfficialClient(t, cfg).Watch(harnessContext(t, setupTimeout), "key", clientv3.WithCreatedNotify())
		<-responses
		g.Stop(setupTimeout)
		for range changes {
			w.put("key", strings.Repeat("x", valueSize))
		}
		grpcGatewayStart(t, c)
		for received := 0; received < changes; {
			r, isOpen := <-responses
			if received += len(r.Events); r.Err() != nil || !isOpen {
				t.Fatalf("the watch has ended after %d events: %v", received, r.Err())
			}
		}
	})
}

// The gateway cannot log in for its client, so it ends the stream, and the client asks for what it has missed. On a
// connection of its own, the client would have got those events one by one after the partition.
func TestSmallReceiveLimitOutlastsAStreamThatEndsForALogin(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		const changes, valueSize = 100, 1000
		cfg := gatewayClientConfig(t, c)
		if *useOfficial {
			cfg = c.ClientConfig()
		}
		cfg.MaxCallRecvMsgSize = 16 << 10
		w := watchOnFollower(t, c, newOfficialClient(t, cfg))
		time.Sleep(2 * pastTokenLifetime)
		must(t, c.SetPeerFault(w.follower, cluster.Fault{Drop: true}))
		var revisions []int64
		for range changes {
			revisions = append(revisions, w.put("quiet", strings.Repeat("x", valueSize)))
		}
		time.Sleep(3 * time.Second)
		must(t, c.SetPeerFault(w.follower, cluster.Fault{}))
		for i, revision := range revisions {
			if r := w.nextNews(w.events); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
				t.Fatalf("response %d has %d events and the error %v, want the event of revision %d", i, len(r.Events), r.Err(), revision)
			}
		}

		const batch = 5
		history := w.app.Watch(t.Context(), "quiet", clientv3.WithRev(revisions[changes-batch]))
		if r := w.next(history); !*useOfficial && len(r.Events) != batch {
			t.Errorf("a later request for history got %d events at once (%v), want %d", len(r.Events), r.Err(), batch)
		}
	})
}

// Rust's HTTP/2 library closes a connection on which too many frames of under 256 bytes are unread.
func TestSmallRevisionsAreJoinedAfterAMove(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const changes, smallFrame, smallestLimit = 300, 256, 2 << 10
		c := start(t, cluster.Config{})
		conn := rawDial(t, grpcGatewayStart(t, c).address, nil)
		watch := openRawWatch(t, conn, &pb.WatchCreateRequest{Key: []byte("key")})
		follower := asFollower(t, c, watch.expectCreated(0))
		w := &watchTest{T: t, admin: leaderOf(t, c).Client()}
		must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
		for range changes {
			w.put("key", "v")
		}
		for received := 0; received < changes; {
			r := watch.next()
			received += len(r.Events)
			if size := proto.Size(r); size > smallestLimit || size < smallFrame && received < changes {
				t.Fatalf("a response has %d events in %d bytes", len(r.Events), size)
			}
		}
	})
}
