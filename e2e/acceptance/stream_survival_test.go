//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// loss is one way to lose a member or a token. Within a second of its end, every stream must deliver or have ended.
type loss struct {
	name   string
	tokens tokenKind // It is empty for a cluster without passwords.
	play   func(*lossTest)
	// mayEnd has the kinds of stream that need not survive it, and mustEnd those that would gain a permission if they did.
	mayEnd, mustEnd []streamKind
	// mayEndInLibrary replaces both for the library, which can log in.
	mayEndInLibrary []streamKind
}

var (
	// etcd checks the token for each renewal. So that stream ends with its token, and must not continue with another.
	onlyRenewals = []streamKind{renewalStreams}
	// A member runs all Observe streams with the token of its oldest one. It takes no new one once that has expired.
	onlyObserve = []streamKind{observeStream}
)

var losses = []loss{
	{name: "each member crashes", play: func(l *lossTest) { l.listen(); l.faultEach(fault.Killed) }},
	{name: "each member is cut off", play: func(l *lossTest) { l.listen(); l.faultEach(fault.Cut) }},
	{name: "each member restarts", play: func(l *lossTest) { l.listen(); l.restart(l.cluster.Members()...) }},
	{name: "followers stall", play: func(l *lossTest) { l.listen(); l.stallFollowers() }},
	{
		// etcd itself answers a renewal with "no leader" then.
		name: "two members crash for 20 s", mayEnd: onlyRenewals, mayEndInLibrary: onlyRenewals,
		play: func(l *lossTest) { l.listen(); l.loseQuorum() },
	},
	{
		// A watch has to end, so that its application reads the keys again.
		name: "the cluster is restored", mayEnd: []streamKind{watchStream}, mayEndInLibrary: []streamKind{watchStream},
		play: func(l *lossTest) {
			l.listen()
			restoreSnapshot(l.T, l.cluster, advisedRestore)
			time.Sleep(settlingTime)
		},
	},
	{
		name: "a follower has forgotten the token", tokens: simpleTokens,
		play: func(l *lossTest) { l.restart(l.follower()); l.listen() },
	},
	{
		name: "two members forget the token", tokens: simpleTokens,
		play: func(l *lossTest) { l.listen(); l.restart(followersOf(l, l.cluster)...) },
	},
	{
		name: "the last member with the token is cut off before a login", tokens: simpleTokens, mustEnd: onlyRenewals,
		play: func(l *lossTest) { l.listen(); l.cutOffLastWithToken(); l.logIn(cluster.AppUser, cluster.AppPassword) },
	},
	{
		name: "the last member with the token crashes after a login", tokens: simpleTokens, mustEnd: onlyRenewals,
		play: func(l *lossTest) {
			l.listen()
			last := l.leaveOneWithToken()
			l.logIn(cluster.AppUser, cluster.AppPassword)
			last.Etcd().Kill()
			time.Sleep(time.Second)
		},
	},
	{
		name: "the last member with the token is cut off and another user logs in", tokens: simpleTokens, mustEnd: streamKinds,
		play: func(l *lossTest) {
			l.listen()
			l.cutOffLastWithToken()
			l.logIn(cluster.RootUser, cluster.RootPassword)
			time.Sleep(32 * time.Second)
		},
	},
	{
		name: "the token expires and followers stall", tokens: jwtTokens, mustEnd: onlyRenewals,
		play: func(l *lossTest) { l.listen(); time.Sleep(pastTokenLifetime); l.stallFollowers() },
	},
	{
		name: "the token expires and followers stall after a login and a compaction", tokens: jwtTokens, mustEnd: onlyRenewals,
		play: func(l *lossTest) {
			l.listen()
			(&watchTest{T: l.T, admin: l.admin()}).compact(pastTokenLifetime)
			l.logIn(cluster.AppUser, cluster.AppPassword)
			l.stallFollowers()
		},
	},
	{
		name: "a new role outdates the token and followers stall", tokens: jwtTokens, mayEnd: onlyRenewals,
		play: func(l *lossTest) {
			l.listen()
			must(l, errorOf(l.admin().RoleAdd(l.Context(), "new")))
			l.stallFollowers()
		},
	},
	{
		name: "the token expires and each member crashes", tokens: jwtTokens, mustEnd: streamKinds, mayEndInLibrary: onlyObserve,
		play: func(l *lossTest) { l.listen(); time.Sleep(pastTokenLifetime); l.faultEach(fault.Killed) },
	},
}

func TestEveryStreamSurvivesTheSameLosses(t *testing.T) {
	t.Parallel()
	for _, row := range losses {
		t.Run(row.name, func(t *testing.T) {
			simulateWithEachEntry(t, func(t *testing.T, via entry) {
				l := startLossTest(t, via, row.tokens)
				row.play(l)
				mayEnd, mustEnd := row.mayEnd, row.mustEnd
				if via == viaLibrary {
					mayEnd, mustEnd = row.mayEndInLibrary, nil
				}
				for kind, ended := range l.sendNews() {
					switch {
					case slices.Contains(mayEnd, kind):
					case !slices.Contains(mustEnd, kind):
						ended.expectNone(t, string(kind))
					case ended.count() < len(ended):
						t.Errorf("%s: only %d of %d have ended, although their token is gone", kind, ended.count(), len(ended))
					}
				}
			})
		})
	}
}

// etcd checks the token of an Observe stream again at each new leader of the election.
func TestObserveGainsNoNewLeaderFromANewerLogin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		l := startLossTest(t, viaGateway, simpleTokens)
		l.listen()
		l.cutOffLastWithToken()
		l.logIn(cluster.AppUser, cluster.AppPassword)
		time.Sleep(3 * time.Second)
		must(t, errorOf(l.admin().Delete(t.Context(), string(observeStream), clientv3.WithPrefix())))
		if ended := l.sendNews()[observeStream]; ended.count() < len(ended) {
			t.Errorf("only %d of %d streams have ended, and the others have seen the next leader", ended.count(), len(ended))
		}
	})
}

// lossTest has one client with several streams of each kind, so that each member gets some.
type lossTest struct {
	*testing.T
	cluster *cluster.Cluster
	conn    *grpc.ClientConn
	cli     *clientv3.Client
	ctx     context.Context // It has the first token of a gateway's client.

	results  map[listener]chan error
	announce context.CancelFunc // It ends listener.newsSent.
}

func startLossTest(t *testing.T, via entry, tokens tokenKind) *lossTest {
	if tokens == jwtTokens {
		return newLossTest(t, via, startWithTokens(t, tokens))
	}
	return newLossTest(t, via, startWatchCluster(t, cluster.Config{Auth: tokens == simpleTokens}))
}

func newLossTest(t *testing.T, via entry, c *cluster.Cluster) *lossTest {
	l := &lossTest{T: t, cluster: c, ctx: t.Context(), results: map[listener]chan error{}}
	l.conn, l.cli = via.connect(t, c)
	if via == viaGateway && c.ClientConfig().Username != "" {
		l.ctx = logInOnce(t, l.conn, headerToken, cluster.AppUser, cluster.AppPassword).ctx
		time.Sleep(time.Second) // A member that restarts before it has stored the login would apply it again.
	}
	return l
}

func (l *lossTest) admin() *clientv3.Client   { return leaderOf(l, l.cluster).Client() }
func (l *lossTest) follower() *cluster.Member { return followersOf(l, l.cluster)[0] }

func (l *lossTest) logIn(user, password string) { logIn(l.T, l.conn, user, password) }

func (l *lossTest) listen() {
	newsSent, announce := context.WithCancel(l.Context())
	l.announce = announce
	admin := l.admin()
	for _, kind := range streamKinds {
		for i := range l.cluster.Members() {
			app := listener{kind, l.conn, l.cli, fmt.Sprint(kind, i), grantLease(l.T, admin.ActiveConnection()), newsSent}
			must(l, errorOf(admin.Put(l.Context(), app.holderKey(), "")))
			result := make(chan error, 1)
			l.results[app] = result
			go func() { result <- app.awaitNews(l.ctx) }()
			time.Sleep(50 * time.Millisecond)
		}
	}
	time.Sleep(time.Second)
}

// sendNews returns how each stream has ended instead of delivering the news. It fails the test if one is silent.
func (l *lossTest) sendNews() map[streamKind]failures {
	admin := l.admin()
	l.announce()
	for app := range l.results {
		news := clientv3.OpPut(app.holderKey(), newsValue)
		if app.kind == waitingLock {
			news = clientv3.OpDelete(app.holderKey())
		}
		must(l, errorOf(admin.Do(l.Context(), news)))
	}
	time.Sleep(time.Second)
	ended := map[streamKind]failures{}
	for app, result := range l.results {
		select {
		case err := <-result:
			ended[app.kind] = append(ended[app.kind], err)
		default:
			l.Errorf("%s is silent", app.name)
		}
	}
	return ended
}

// settlingTime is enough for an election, or for a member to be used again.
const settlingTime = 5 * time.Second

func (l *lossTest) faultEach(kind fault.Kind) {
	for _, m := range l.cluster.Members() {
		heal := injectFault(l.T, kind, l.cluster, m)
		time.Sleep(settlingTime)
		heal()
		time.Sleep(settlingTime)
	}
}

func (l *lossTest) restart(members ...*cluster.Member) {
	for _, m := range members {
		m.Etcd().Stop(setupTimeout)
		must(l, m.Start())
		must(l, m.Ready(harnessContext(l.T, setupTimeout)))
		time.Sleep(settlingTime)
	}
}

func (l *lossTest) loseQuorum() {
	followers := followersOf(l, l.cluster)
	for _, m := range followers {
		m.Etcd().Kill()
	}
	time.Sleep(20 * time.Second)
	for _, m := range followers {
		must(l, m.Start())
	}
	time.Sleep(2 * settlingTime)
}

func (l *lossTest) stallFollowers() {
	for _, m := range slices.Repeat(followersOf(l, l.cluster), 3) {
		must(l, m.Etcd().Freeze())
		time.Sleep(1500 * time.Millisecond)
		must(l, m.Etcd().Thaw())
		time.Sleep(3 * time.Second)
	}
}

// leaveOneWithToken restarts two members, and returns the third as a follower.
func (l *lossTest) leaveOneWithToken() *cluster.Member {
	last := leaderOf(l, l.cluster)
	l.restart(followersOf(l, l.cluster)...)
	return asFollower(l.T, l.cluster, last.ID())
}

func (l *lossTest) cutOffLastWithToken() {
	injectFault(l.T, fault.Cut, l.cluster, l.leaveOneWithToken())
	time.Sleep(3 * time.Second)
}
