//go:build acceptance

package acceptance

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// This is the last step of a rolling restart.
func TestStreamsLeaveADrainingMemberWithANewerLogin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		l := newLossTest(t, viaGateway, startWatchCluster(t, cluster.Config{Auth: true, Shims: 3}))
		l.listen()
		last := l.leaveOneWithToken()
		l.logIn(cluster.AppUser, cluster.AppPassword)
		opened := pickerCount(t, l.cluster, "Observe")
		must(t, shimDrain(t, l.cluster.Certs(), last))
		time.Sleep(settlingTime)
		if n := opened()[slices.Index(l.cluster.Members(), last)]; n > 0 {
			t.Errorf("%d Observe streams have moved to the draining member", n)
		}
		ended := l.sendNews()
		for _, kind := range []streamKind{watchStream, observeStream, waitingLock} {
			ended[kind].expectNone(t, string(kind))
		}
	})
}

// The waiter would otherwise sleep through its turn while the member is down for maintenance.
func TestWaiterThatCannotLeaveADrainingMemberIsToldToLogIn(t *testing.T) {
	simulate(t, func(t *testing.T) {
		l := newLossTest(t, viaGateway, startWatchCluster(t, cluster.Config{Auth: true, Shims: 3, EtcdFlags: jwtFlags(t)}))
		l.listen()
		must(t, errorOf(l.admin().RoleAdd(t.Context(), "new"))) // This outdates every JWT.
		must(t, shimDrain(t, l.cluster.Certs(), l.follower()))
		time.Sleep(13 * time.Second)
		ended := l.sendNews()
		ended[watchStream].expectNone(t, "watches")
		ended[observeStream].expectNone(t, "Observe streams")
		if waiters := ended[waitingLock]; waiters.count() != 1 || !slices.ContainsFunc(waiters, isTokenError) {
			t.Errorf("the waiters have got %v before their turn, want the token error at the draining member", waiters)
		}
	})
}
