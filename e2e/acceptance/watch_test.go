//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

var (
	watchWrites = flag.Int("watch-writes", 200_000, "unrelated writes in TestWatchFailoverReplaysNothing")
	watchEtcd   = flag.String("watch-etcd", "", "etcd binary for the watch tests (default: the built-in one)")
)

// watchProgressAge is a little more than the longest interval between progress requests.
const watchProgressAge = 4 * time.Second

// watchTest is a cluster with a client whose watch stream is on a follower.
type watchTest struct {
	*testing.T
	cluster  *cluster.Cluster
	app      *clientv3.Client
	admin    *clientv3.Client // It is connected to the leader.
	follower *cluster.Member
	events   clientv3.WatchChan // It watches the key "quiet".
}

func startWatchTest(t *testing.T, cfg cluster.Config, opts ...clientv3.OpOption) *watchTest {
	c := startWatchCluster(t, cfg)
	return watchOnFollower(t, c, newClient(t, c.ClientConfig()), opts...)
}

func startWatchCluster(t *testing.T, cfg cluster.Config) *cluster.Cluster {
	cfg.Etcd, cfg.EtcdFlags = []string{*watchEtcd}, append(cfg.EtcdFlags, "--bcrypt-cost=4")
	return start(t, cfg)
}

func watchOnFollower(t *testing.T, c *cluster.Cluster, app *clientv3.Client, opts ...clientv3.OpOption) *watchTest {
	w := &watchTest{T: t, cluster: c, app: app, admin: leaderOf(t, c).Client()}
	w.put("quiet", "old")
	w.sync()
	w.events = w.app.Watch(t.Context(), "quiet", append(opts, clientv3.WithCreatedNotify())...)
	created := w.next(w.events)
	must(t, created.Err())
	w.follower = w.member(created.Header.GetMemberId())
	if w.follower == leaderOf(t, c) {
		must(t, c.Transfer(t.Context(), followersOf(t, c)[0]))
		time.Sleep(time.Second) // With passwords, a quiet client polls for the leader, which can take over a second.
	}
	w.admin = leaderOf(t, c).Client()
	time.Sleep(time.Second) // Nobody is ejected just after an election.
	return w
}

// sync waits until every member has applied all writes.
func (w *watchTest) sync() {
	for _, m := range w.cluster.Members() {
		_, err := m.Client().Get(w.Context(), "quiet")
		must(w, err)
	}
}

func (w *watchTest) put(key, value string) int64 {
	w.Helper()
	r, err := w.admin.Put(w.Context(), key, value)
	must(w, err)
	return r.Header.Revision
}

// compact writes other keys, waits, and compacts at the head revision.
func (w *watchTest) compact(wait time.Duration) {
	var revision int64
	for range 5 {
		revision = w.put("other", "")
	}
	time.Sleep(wait)
	_, err := w.admin.Compact(w.Context(), revision)
	must(w, err)
}

func (w *watchTest) next(events clientv3.WatchChan) clientv3.WatchResponse {
	w.Helper()
	select {
	case r := <-events:
		return r
	case <-time.After(15 * time.Second):
		w.Fatal("the watch is silent")
		return clientv3.WatchResponse{}
	}
}

// mustDeliver writes a key, and expects that as the next response.
func (w *watchTest) mustDeliver(events clientv3.WatchChan, key string) {
	w.Helper()
	revision := w.put(key, "new")
	r := w.next(events)
	if len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
		w.Fatalf("got %v (%v), want the event of revision %d", r.Events, r.Err(), revision)
	}
}

func (w *watchTest) freeze(during func()) {
	thaw := injectFault(w.T, fault.Frozen, w.cluster, w.follower)
	during()
	time.Sleep(time.Second)
	thaw()
}

func (w *watchTest) partition() { injectFault(w.T, fault.Cut, w.cluster, w.follower) }

func TestWatchSurvivesCompactionAndFailover(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		cluster cluster.Config
		fault   func(*watchTest)
	}{
		"freeze":                   {cluster.Config{Shims: 3}, func(w *watchTest) { w.freeze(func() {}) }},
		"partition with passwords": {cluster.Config{Auth: true, TLS: true}, (*watchTest).partition},
		"crash":                    {cluster.Config{}, func(w *watchTest) { w.follower.Etcd().Kill() }},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				w := startWatchTest(t, tt.cluster, clientv3.WithPrefix())
				w.compact(watchProgressAge)
				tt.fault(w)
				w.mustDeliver(w.events, "quiet")
			})
		})
	}
}

func TestWatchSurvivesCompactionDuringAStall(t *testing.T) {
	t.Parallel()
	w := startWatchTest(t, cluster.Config{Shims: 3}, clientv3.WithPrefix())
	w.freeze(func() { w.compact(0) })
	w.mustDeliver(w.events, "quiet")
}

// Only a read of the key can show what happened between the crash and the compaction. The watch gets the events
// instead if it leaves the frozen member first, as it can on a slow machine, so the test needs virtual time.
func TestWatchOfOneKeySurvivesCompactionDuringACrash(t *testing.T) {
	simulate(t, func(t *testing.T) {
		w := startWatchTest(t, cluster.Config{})
		changed := w.app.Watch(t.Context(), "other")
		must(t, w.follower.Etcd().Freeze())
		w.compact(0)
		for _, m := range slices.DeleteFunc(w.cluster.Members(), func(m *cluster.Member) bool { return m == w.follower }) {
			eventually(t, setupTimeout, m.Name+" has applied the compaction", func() bool {
				_, err := m.Client().Get(t.Context(), "other", clientv3.WithRev(1), clientv3.WithSerializable())
				return errors.Is(err, rpctypes.ErrCompacted)
			})
		}
		w.follower.Etcd().Kill()
		if r := w.next(changed); !errors.Is(r.Err(), rpctypes.ErrCompacted) {
			t.Errorf("the watch that missed events got %v (%v), want ErrCompacted", r.Events, r.Err())
		}
		w.mustDeliver(w.events, "quiet")
	})
}

func TestWatchSurvivesAnExpiredToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		w := startWatchTest(t, cluster.Config{Auth: true, EtcdFlags: []string{"--auth-token-ttl=3"}}, clientv3.WithPrefix())
		time.Sleep(4 * time.Second)
		// Quorum checks may have kept the token alive. Setting the password revokes it for certain.
		ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
		defer cancel()
		_, err := w.admin.UserChangePassword(ctx, cluster.AppUser, cluster.AppPassword)
		must(t, err)
		w.compact(0)
		w.sync()
		second := w.app.Watch(t.Context(), "second")
		w.mustDeliver(w.events, "quiet")
		w.mustDeliver(second, "second")
	})
}

func TestWatchOutlivesCredentialsThatCannotBeRenewed(t *testing.T) {
	t.Parallel()
	w := startWatchTest(t, cluster.Config{Auth: true})
	_, err := w.admin.UserChangePassword(t.Context(), cluster.AppUser, "changed")
	must(t, err)
	w.sync()
	if r := w.next(w.app.Watch(t.Context(), "second")); r.Err() == nil {
		t.Errorf("the second watch got %+v, want a refusal", r)
	}
	w.mustDeliver(w.events, "quiet")
	w.freeze(func() { time.Sleep(time.Second) })
	w.mustDeliver(w.events, "quiet")
}

func TestWatchFailsOverWithARevokedToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		w := startWatchTest(t, cluster.Config{Auth: true}, clientv3.WithPrefix())
		_, err := w.admin.UserChangePassword(t.Context(), cluster.AppUser, cluster.AppPassword)
		must(t, err)
		w.compact(watchProgressAge)
		w.follower.Etcd().Kill()
		w.mustDeliver(w.events, "quiet")
	})
}

// The new history reuses revisions that were quiet in the old one.
func TestWatchSkipsNothingInARestoredCluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := start(t, cluster.Config{Members: 1, Dir: dir})
	m := c.Members()[0]
	w := &watchTest{T: t, admin: m.Client()}
	events := newClient(t, c.ClientConfig()).Watch(t.Context(), "quiet")
	w.compact(watchProgressAge)
	m.Etcd().Kill()
	must(t, os.RemoveAll(filepath.Join(dir, m.Name, "data")))
	must(t, m.Start())
	must(t, m.Ready(t.Context()))
	w.mustDeliver(events, "quiet")
}

func TestWatchThroughGRPCProxySendsNoProgressRequest(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1})
	address, err := c.Network().Listen(cluster.ClientHost, cluster.GatewayPort)
	must(t, err)
	startProxy := func() *cluster.Process {
		cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "etcd", "grpc-proxy", "start", "--endpoints", c.Endpoints()[0],
			"--listen-addr", address, "--advertise-client-url", address, "--data-dir", t.TempDir())
		must(t, err)
		proxy, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "log"))
		must(t, err)
		t.Cleanup(proxy.Kill)
		return proxy
	}
	proxy := startProxy()
	cfg := c.ClientConfig()
	cfg.Endpoints = []string{address}
	w := &watchTest{T: t, admin: c.Members()[0].Client()}
	events := newClient(t, cfg).Watch(t.Context(), "quiet")
	w.mustDeliver(events, "quiet")
	time.Sleep(2 * time.Second)
	if proxy.Kill(); strings.Contains(proxy.Output(), "not supported request type") {
		t.Errorf("the proxy got a progress request:\n%s", proxy.Output())
	}
	startProxy()
	w.mustDeliver(events, "quiet")
}

func TestWatchDeliversEveryEventAcrossCrashes(t *testing.T) {
	t.Parallel()
	w := startWatchTest(t, cluster.Config{}, clientv3.WithPrefix(), clientv3.WithFragment())
	ctx, cancel := context.WithCancel(t.Context())
	var writer errgroup.Group
	defer writer.Wait()
	defer cancel()
	revision := w.put("quiet", "first")
	writer.Go(func() error {
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			_, _ = w.app.Put(ctx, "quiet", "") // Revisions are consecutive even if some writes fail.
		}
		return nil
	})
	for range 3 {
		w.follower.Etcd().Kill()
		crashed := w.follower
		for w.follower == crashed {
			r := w.next(w.events)
			must(t, r.Err())
			for _, e := range r.Events {
				if e.Kv.ModRevision != revision {
					t.Fatalf("got revision %d, want %d", e.Kv.ModRevision, revision)
				}
				revision++
			}
			w.follower = w.member(r.Header.GetMemberId())
		}
		must(t, crashed.Start())
		must(t, crashed.Ready(ctx))
	}
}

func (w *watchTest) member(id uint64) *cluster.Member {
	members := w.cluster.Members()
	return members[slices.IndexFunc(members, func(m *cluster.Member) bool { return m.ID() == id })]
}

// cpu returns the CPU time of all members.
func (w *watchTest) cpu() (sum time.Duration) {
	for _, m := range w.cluster.Members() {
		sum += m.Etcd().CPU()
	}
	return sum
}

// ejections counts how often the client finds a member newly unhealthy during d.
func (w *watchTest) ejections(d time.Duration) int {
	seen := map[string]bool{}
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		for _, m := range client.Health(w.app) {
			if m.State == "unhealthy" {
				seen[m.Endpoint+m.Since.String()] = true
			}
		}
	}
	return len(seen)
}

// allocated returns how many bytes the members have allocated. A replay decodes every write.
func (w *watchTest) allocated() (sum float64) {
	for _, m := range w.cluster.Members() {
		bytes, err := m.Metric(w.Context(), "go_memstats_alloc_bytes_total")
		must(w, err)
		sum += bytes
	}
	return sum
}

func TestWatchFailoverReplaysNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("saturates the CPU for several seconds")
	}
	w := startWatchTest(t, cluster.Config{}, clientv3.WithPrefix())
	second := w.app.Watch(t.Context(), "second")
	var batch []clientv3.Op
	for i := range 125 {
		batch = append(batch, clientv3.OpPut("other/"+strconv.Itoa(i), string(make([]byte, 100))))
	}
	for range *watchWrites / len(batch) {
		_, err := w.admin.Txn(t.Context()).Then(batch...).Commit()
		must(t, err)
	}
	time.Sleep(watchProgressAge)
	cpu, allocated := w.cpu(), w.allocated()
	must(t, w.follower.Etcd().Freeze())
	time.AfterFunc(time.Second, func() { _ = w.follower.Etcd().Thaw() })
	ejections := w.ejections(5 * time.Second)
	cpu, allocated = w.cpu()-cpu, w.allocated()-allocated
	t.Logf("%d ejections; the members used %v of CPU and allocated %.0f MB", ejections, cpu, allocated/1e6)
	if replayed := 200 * float64(*watchWrites); ejections != 1 || allocated > replayed {
		t.Errorf("want one ejection and less than the %.0f MB of a replay", replayed/1e6)
	}
	w.mustDeliver(second, "second")
	w.mustDeliver(w.events, "quiet")
}
