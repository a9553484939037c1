//go:build acceptance

package acceptance

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// etcd up to 3.4.21 and 3.5.5 holds back the events of the watch whose ID a refused request has.
func TestWatchIsNotSilencedByTheRefusalOfAnother(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Auth: true})
	addLimitedUser(t, c, "allowed")
	conn := rawDial(t, grpcGatewayStart(t, c).address, nil)
	ctx, _ := logIn(t, conn, limitedUser, limitedUser)
	w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
	watch := openRawWatchWith(ctx, t, conn, &pb.WatchCreateRequest{Key: []byte("allowed")})
	watch.expectCreated(0)
	create := func(key string, id int64) {
		must(t, watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key), WatchId: id}}}))
	}
	expectEventOnAll := func() {
		revision := []int64{w.put("allowed", "")}
		watch.expectEvents(map[int64][]int64{0: revision, 1: revision, 2: revision, 3: revision, 4: revision})
	}
	for range 4 { // Requests that do not wait for each other cause the probe for a proxy, which this user may not watch.
		create("allowed", 0)
	}
	for id := range int64(4) {
		watch.expectCreated(id + 1)
	}
	expectEventOnAll()
	create("forbidden", 9)
	watch.expectRefusal("permission denied")
	expectEventOnAll()
}

// jwtFlags makes the members issue JWTs, which any change of users or roles invalidates.
func jwtFlags(t *testing.T) []string {
	keyFile := filepath.Join(t.TempDir(), "jwt.key")
	must(t, os.WriteFile(keyFile, []byte(rand.Text()), 0o600))
	return []string{"--auth-token=jwt,sign-method=HS256,priv-key=" + keyFile}
}

// gatewayClientConfig configures an official client with a password behind a new gateway.
func gatewayClientConfig(t *testing.T, c *cluster.Cluster) clientv3.Config {
	cfg := grpcGatewayStart(t, c).plainConfig()
	cfg.Username, cfg.Password = cluster.AppUser, cluster.AppPassword
	return cfg
}

// nextNews skips the progress notifications that precede the end of a stream.
func (w *watchTest) nextNews(events clientv3.WatchChan) clientv3.WatchResponse {
	w.Helper()
	for {
		if r := w.next(events); !r.IsProgressNotify() {
			return r
		}
	}
}

func TestGRPCGatewayKeepsAWatchWhoseJWTIsOutdated(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWatchCluster(t, cluster.Config{Auth: true, EtcdFlags: jwtFlags(t)})
		w := watchOnFollower(t, c, newOfficialClient(t, gatewayClientConfig(t, c)))
		w.mustDeliver(w.events, "quiet")
		_, err := w.admin.UserAdd(t.Context(), "another", "password")
		must(t, err)
		w.sync()
		w.follower.Etcd().Kill()
		revision := w.put("quiet", "new")
		if r := w.nextNews(w.events); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
			t.Errorf("got %v (%v), want the event of revision %d", r.Events, r.Err(), revision)
		}
	})
}

// clientv3 reports a refusal only if it has asked for the watch itself.
func TestGRPCGatewayTellsClientv3OfARevokedPermission(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWatchCluster(t, cluster.Config{Auth: true})
		w, revoked := revokeWatch(t, c, newOfficialClient(t, gatewayClientConfig(t, c)))
		w.mustDeliver(w.events, "quiet")
		w.follower.Etcd().Kill()
		// clientv3 makes a new error of the text of a refusal.
		if r := w.nextNews(revoked); !strings.Contains(fmt.Sprint(r.Err()), rpctypes.ErrPermissionDenied.Error()) {
			t.Errorf("the revoked watch got %v (%v), want it to be denied", r.Events, r.Err())
		}
		revision := w.put("quiet", "new")
		if r := w.nextNews(w.events); len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
			t.Errorf("the other watch got %v (%v), want the event of revision %d", r.Events, r.Err(), revision)
		}
	})
}

func TestWatchWithARevokedPermissionGivesASlowReaderItsEventsAndTheError(t *testing.T) {
	simulate(t, func(t *testing.T) {
		skipIfShort(t)
		const events, pause = 50, 15 * time.Second
		w, revoked := startRevokedWatch(t)
		for i := range events {
			w.put("revoked", fmt.Sprint(i))
		}
		w.mustDeliver(w.events, "quiet") // It follows those events on the same stream.
		w.follower.Etcd().Kill()
		time.Sleep(pause)
		got := 0
		var last clientv3.WatchResponse
		for last = w.next(revoked); len(last.Events) > 0; last = w.next(revoked) {
			got += len(last.Events)
		}
		if got != events {
			t.Errorf("got %d of %d events", got, events)
		}
		expectError(t, "the end of the watch", last.Err(), rpctypes.ErrPermissionDenied)
	})
}
