//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// lockQueue is a lock that A holds. B waits for it at one member, and C waits behind B.
type lockQueue struct {
	*testing.T
	cluster *cluster.Cluster
	library *clientv3.Client // B's client, or nil behind the gateway.
	conn    *grpc.ClientConn // B's connection.
	member  *cluster.Member  // It has B's first call.
	a, b, c contender
}

// lockDisturbance is one way in which we close, reset, replace or avoid the connection of B's first call.
type lockDisturbance struct {
	cluster     cluster.Config
	atLeader    bool
	onlyLibrary bool
	pause       time.Duration    // Between B's calls, if that is more than 2 s.
	before      func(*lockQueue) // It runs just before the member is cut off from its peers, and may be nil.
	during      func(*lockQueue) // It runs just after that, and may be nil.
}

// lockDisturbances follows the list in docs/dev/rules.md. The unit tests of package route cover a corrupt member and a refused token.
var lockDisturbances = map[string]lockDisturbance{
	"ejected follower":     {},
	"ejected leader":       {atLeader: true},
	"behind a DNS name":    {cluster: cluster.Config{Topology: cluster.DNS}},
	"behind a balancer":    {cluster: cluster.Config{Topology: cluster.Balancer}},
	"unresponsive":         {during: (*lockQueue).loseHost},
	"reset for a write":    {atLeader: true, during: func(q *lockQueue) { q.loseHost(); q.giveUpAPut() }},
	"drain before the cut": {cluster: withLongDrains, before: (*lockQueue).drain},
	"drain in the cut":     {cluster: withLongDrains, during: func(q *lockQueue) { time.Sleep(time.Second); q.drain() }},
	"no member works":      {pause: 12 * time.Second, before: (*lockQueue).awaitDeadline, during: (*lockQueue).loseOthersForAWhile},
	"replaced":             {before: (*lockQueue).replaceConnections, pause: 13 * time.Second},
	"keepalive timeout":    {during: func(q *lockQueue) { q.loseHost(); time.Sleep(3 * time.Minute) }},
	"endpoint removed":     {onlyLibrary: true, during: func(q *lockQueue) { q.setEndpoint() }},
	"endpoint renamed":     {onlyLibrary: true, before: (*lockQueue).renameEndpoint},
	"member removed":       {during: func(q *lockQueue) { must(q, q.cluster.Remove(q.Context(), q.member)) }},
}

var withLongDrains = cluster.Config{Shims: 3, ShimFlags: []string{"--drain-time=1m"}}

// firstLockDeadline passes about 3 s after the cut.
const firstLockDeadline, lockSettleTime = 5 * time.Second, 2 * time.Second

func (q *lockQueue) loseHost() {
	must(q, q.cluster.SetClientFault(q.member, cluster.Fault{Drop: true}))
}

func (q *lockQueue) giveUpAPut() {
	if rawPut(harnessContext(q.T, 500*time.Millisecond), q.conn, "unrelated") == nil {
		q.Fatal("the Put has succeeded, so the test shows nothing")
	}
}

func (q *lockQueue) drain() {
	must(q, q.member.Shim().Signal(syscall.SIGTERM))
	time.Sleep(500 * time.Millisecond)
}

// awaitDeadline has the follower forward the deletion before it misses its leader, so that it arrives after any cut.
func (q *lockQueue) awaitDeadline() {
	time.Sleep(firstLockDeadline - lockSettleTime - 500*time.Millisecond)
}

func (q *lockQueue) others() []*cluster.Member {
	return slices.DeleteFunc(q.cluster.Members(), func(m *cluster.Member) bool { return m == q.member })
}

func (q *lockQueue) loseOthersForAWhile() {
	setClientFaults(q.T, q.cluster, q.others(), cluster.Fault{Drop: true})
	time.Sleep(9 * time.Second)
	setClientFaults(q.T, q.cluster, q.others(), cluster.Fault{})
}

// replaceConnections returns when the dead connections have been replaced.
func (q *lockQueue) replaceConnections() {
	forgetFlows(q.T)
	_ = rawPut(harnessContext(q.T, time.Second), q.conn, "unrelated") // It only has to go unanswered.
	time.Sleep(12 * time.Second)
}

// setEndpoint replaces the member's endpoint by the given ones.
func (q *lockQueue) setEndpoint(endpoints ...string) {
	for _, m := range q.others() {
		endpoints = append(endpoints, m.Endpoint())
	}
	q.library.SetEndpoints(endpoints...)
}

// renameEndpoint does what Sync does to a client that was given other addresses than the advertised ones.
func (q *lockQueue) renameEndpoint() {
	address := netip.MustParseAddrPort(strings.TrimPrefix(q.member.Endpoint(), "http://"))
	name := "renamed." + q.cluster.Name()
	cluster.SetRecords(name, address.Addr())
	q.setEndpoint(q.cluster.URL(net.JoinHostPort(name, fmt.Sprint(address.Port()))))
	time.Sleep(time.Second)
}

// entry is how an application uses quorumwise.
type entry string

const (
	viaLibrary entry = "library"
	viaGateway entry = "gateway"
)

// connect returns the application's connection, and its client if that is the library.
func (e entry) connect(t *testing.T, c *cluster.Cluster) (*grpc.ClientConn, *clientv3.Client) {
	if e == viaGateway {
		return throughGateway(t, c), nil
	}
	cli := newClient(t, c.ClientConfig())
	discoveryAwait(t, cli, c.Members())
	return cli.ActiveConnection(), cli
}

func simulateWithEachEntry(t *testing.T, test func(*testing.T, entry)) {
	t.Parallel()
	for _, via := range []entry{viaLibrary, viaGateway} {
		t.Run(string(via), func(t *testing.T) { simulate(t, func(t *testing.T) { test(t, via) }) })
	}
}

// newLockQueue returns lockSettleTime after B's first call has begun.
func newLockQueue(t *testing.T, d lockDisturbance, via entry, rpc lockRPC) *lockQueue {
	c := start(t, d.cluster)
	q := &lockQueue{T: t, cluster: c}
	q.conn, q.library = via.connect(t, c)
	time.Sleep(5 * time.Second) // etcd refuses to remove a member just after the start.
	q.a = contend(t.Context(), t, c, rpc, q.conn)
	calls, settled := pickerCount(t, c, string(rpc)), time.After(lockSettleTime)
	q.b = contendWithPause(harnessContext(t, firstLockDeadline), t, c, rpc, q.conn, max(d.pause, 2*time.Second))
	q.member = c.Members()[slices.Index(calls(), 1)]
	q.c = contend(t.Context(), t, c, rpc, q.others()[0].Client().ActiveConnection())
	if !d.atLeader {
		asFollower(t, c, q.member.ID())
	} else if leaderOf(t, c) != q.member {
		must(t, c.Transfer(t.Context(), q.member))
	}
	<-settled
	return q
}

// cutOff lets B's deadline pass and B call again, while its member has no peers. A then unlocks.
func (q *lockQueue) cutOff(d lockDisturbance) {
	if d.before != nil {
		d.before(q)
	}
	must(q, rawPut(q.Context(), q.conn, "unrelated")) // The next write then waits for no check.
	must(q, q.cluster.SetPeerFault(q.member, cluster.Fault{Drop: true}))
	if d.during != nil {
		d.during(q)
	}
	time.Sleep(5500 * time.Millisecond)
	_, err := q.others()[0].Client().Delete(harnessContext(q.T, setupTimeout), q.a.key())
	must(q, err)
	time.Sleep(time.Second)
}

func TestRepeatedLockHasOneHolder(t *testing.T) {
	t.Parallel()
	for name, d := range lockDisturbances {
		for _, rpc := range []lockRPC{lockCall, campaignCall} {
			for _, via := range []entry{viaLibrary, viaGateway} {
				if d.onlyLibrary && via != viaLibrary {
					continue
				}
				t.Run(fmt.Sprint(name, "/", rpc, "/", via), func(t *testing.T) {
					simulate(t, func(t *testing.T) {
						q := newLockQueue(t, d, via, rpc)
						q.cutOff(d)
						must(t, q.cluster.SetPeerFault(q.member, cluster.Fault{}))
						must(t, q.cluster.SetClientFault(q.member, cluster.Fault{}))
						expectOneHolderAtATime(t, q.cluster, q.b, q.c)
					})
				})
			}
		}
	}
}

// The member never returns.
func TestRepeatedLockDoesNotWaitForWhatWasRemoved(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"endpoint removed", "member removed"} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				q := newLockQueue(t, lockDisturbances[name], viaLibrary, lockCall)
				q.cutOff(lockDisturbances[name])
				eventually(t, 30*time.Second, "B holds the lock", q.b.isHolder)
			})
		})
	}
}

// The simulation also fails if a goroutine is left.
func TestCloseFinishesAfterALockWasGivenUp(t *testing.T) {
	simulate(t, func(t *testing.T) {
		d := lockDisturbances["reset for a write"]
		q := newLockQueue(t, d, viaLibrary, lockCall)
		q.cutOff(d)
		began := time.Now()
		if err := q.library.Close(); err != nil && err != context.Canceled || time.Since(began) > time.Second {
			t.Errorf("Close has returned %v after %v, want it to succeed within a second", err, time.Since(began))
		}
	})
}
