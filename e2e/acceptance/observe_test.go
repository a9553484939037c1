//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// observedElection has Observe streams that nobody reopens, as with jetcd.
type observedElection struct {
	*testing.T
	cluster    *cluster.Cluster
	election   *concurrency.Election
	proclaimed []string

	mu    sync.Mutex
	seen  [][]string
	ended failures
}

func observeElection(ctx context.Context, t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, streams int) *observedElection {
	e := &observedElection{T: t, cluster: c, seen: make([][]string, streams), ended: make(failures, streams)}
	for i := range streams {
		stream, err := v3electionpb.NewElectionClient(conn).Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte(lockName)})
		must(t, err)
		go e.receive(i, stream)
	}
	time.Sleep(time.Second)
	return e
}

func (e *observedElection) receive(i int, stream v3electionpb.Election_ObserveClient) {
	for ended := false; !ended; {
		r, err := stream.Recv()
		e.mu.Lock()
		if e.ended[i], ended = err, err != nil; !ended {
			e.seen[i] = append(e.seen[i], string(r.GetKv().GetValue()))
		}
		e.mu.Unlock()
	}
}

// proclaim announces a new value, and waits for the given time.
func (e *observedElection) proclaim(wait time.Duration) {
	if e.election == nil {
		session, err := concurrency.NewSession(leaderOf(e, e.cluster).Client(), concurrency.WithTTL(600))
		must(e, err)
		e.Cleanup(session.Orphan)
		e.election = concurrency.NewElection(session, lockName)
	}
	value := fmt.Sprint("value ", len(e.proclaimed))
	must(e, e.election.Campaign(e.Context(), value))
	e.proclaimed = append(e.proclaimed, value)
	time.Sleep(wait)
}

// expectEachValueOnce concerns the streams that have not ended, and returns how the others have.
func (e *observedElection) expectEachValueOnce() failures {
	e.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, seen := range e.seen {
		if e.ended[i] == nil && !slices.Equal(seen, e.proclaimed) {
			e.Errorf("stream %d has had %q, want %q", i, seen, e.proclaimed)
		}
	}
	return slices.Clone(e.ended)
}

func stallEachFollower(t *testing.T, c *cluster.Cluster) {
	for _, follower := range followersOf(t, c) {
		must(t, follower.Etcd().Freeze())
		time.Sleep(3500 * time.Millisecond)
		must(t, follower.Etcd().Thaw())
		time.Sleep(3 * time.Second)
	}
}

func TestObserveOutlastsStalls(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		e := observeElection(t.Context(), t, c, conn, 6)
		for range 2 { // Nobody has been elected the first time, so a new stream gets no response.
			stallEachFollower(t, c)
			e.proclaim(time.Second)
			e.expectEachValueOnce().expectNone(t, "streams")
		}
	})
}

func TestObserveLeavesAPartitionedMember(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		e := observeElection(t.Context(), t, c, conn, 6)
		for _, follower := range followersOf(t, c) {
			must(t, c.SetPeerFault(follower, cluster.Fault{Drop: true}))
			e.proclaim(2 * time.Second)
			e.expectEachValueOnce().expectNone(t, "streams in the partition")
			e.proclaim(15 * time.Second)
			must(t, c.SetPeerFault(follower, cluster.Fault{}))
			e.proclaim(10 * time.Second)
		}
		e.expectEachValueOnce().expectNone(t, "streams")
	})
}

// No member takes a new stream. The gateway cannot log in, and etcd would use the token of an older stream anyway.
func TestObserveWithAnExpiredTokenOutlastsAStallAndIsNotSilentInAPartition(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWithTokens(t, jwtTokens)
		ctx := t.Context()
		conn, _ := via.connect(t, c)
		if via == viaGateway {
			ctx = logInOnce(t, conn, headerToken, cluster.AppUser, cluster.AppPassword).ctx
		}
		e := observeElection(ctx, t, c, conn, 6)
		e.proclaim(pastTokenLifetime)
		stallEachFollower(t, c)
		e.proclaim(pastTokenLifetime)
		e.expectEachValueOnce().expectNone(t, "streams after the stalls")

		must(t, c.SetPeerFault(followersOf(t, c)[0], cluster.Fault{Drop: true}))
		e.proclaim(13 * time.Second)
		e.expectEachValueOnce()
	})
}

func TestLibraryLogsInToMoveAnObserveStream(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokens(t, simpleTokens)
		conn, _ := viaLibrary.connect(t, c)
		calls := pickerCount(t, c, "Observe")
		e := observeElection(t.Context(), t, c, conn, 1)
		member := asFollower(t, c, c.Members()[slices.Index(calls(), 1)].ID())
		e.proclaim(time.Second)
		_, err := leaderOf(t, c).Client().UserChangePassword(t.Context(), cluster.AppUser, cluster.AppPassword) // This revokes the token.
		must(t, err)
		time.Sleep(time.Second)

		must(t, c.SetPeerFault(member, cluster.Fault{Drop: true}))
		e.proclaim(3 * time.Second)
		e.expectEachValueOnce().expectNone(t, "streams")
	})
}

// The old stream has all values that it has missed when its member returns, and its replacement has had some of them.
func TestObserveNeverGoesBack(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		const pace = 100 * time.Millisecond
		c := start(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		e := observeElection(t.Context(), t, c, conn, 6)
		for _, follower := range followersOf(t, c) {
			must(t, follower.Etcd().Freeze())
			time.AfterFunc(1200*time.Millisecond, func() { _ = follower.Etcd().Thaw() })
			for range 40 {
				e.proclaim(pace)
			}
		}
		e.proclaim(time.Second)
		e.mu.Lock()
		defer e.mu.Unlock()
		for i, seen := range e.seen {
			inOrder := slices.DeleteFunc(slices.Clone(e.proclaimed), func(value string) bool { return !slices.Contains(seen, value) })
			if !slices.Equal(seen, inOrder) || !slices.Contains(seen, e.proclaimed[len(e.proclaimed)-1]) {
				t.Errorf("stream %d has had %q (%v), want rising values up to the last", i, seen, e.ended[i])
			}
		}
	})
}
