//go:build acceptance

package acceptance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// The gateway sees the logins of all its clients. Whatever it does to keep a watch alive, no caller may gain from the
// login of another. etcd checks a permission only when it creates a watch, so these tests make the gateway create it again.

// breakStreamsAt crashes the member, and gives the gateway time to replace its streams.
func breakStreamsAt(t *testing.T, c *cluster.Cluster, member uint64) {
	asFollower(t, c, member).Etcd().Kill()
	time.Sleep(2 * time.Second)
}

// watchAt opens a stream for the key that the gateway places at the member.
func (c onceClient) watchAt(member uint64, key string) rawWatch {
	c.t.Helper()
	for range 10 { // The streams that went elsewhere stay open, so that spreading comes to this member.
		if watch := c.openWatch(key); watch.expectCreated(0) == member {
			return watch
		}
	}
	c.t.Fatalf("no stream goes to member %x", member)
	return rawWatch{}
}

// expectEnd fails if the watch delivers an event, or neither does that nor ends.
func (w rawWatch) expectEnd(what string) {
	w.t.Helper()
	err := w.awaitEvent()
	if w.t.Logf("%s: %v", what, err); err == nil {
		w.t.Errorf("%s has delivered an event", what)
	} else if status.Code(err) == codes.DeadlineExceeded {
		w.t.Errorf("%s has not ended", what)
	}
}

// expectNoAccess tries a write, a renewal and a new watch of a key to which the lease is attached.
func (c onceClient) expectNoAccess(who, key string, lease int64) {
	c.t.Helper()
	for call, err := range map[string]error{"put": c.put(key), "renewal": (&rawLease{client: c, id: lease}).renewOnNewStream()} {
		if !isAuthRefusal(fmt.Sprint(err)) {
			c.t.Errorf("the %s of %s got %v, want etcd's refusal", call, who, err)
		}
	}
	if r := c.openWatch(key).next(); !r.Canceled || !isAuthRefusal(r.CancelReason) {
		c.t.Errorf("the new watch of %s got %v, want etcd's refusal", who, r)
	}
}

func isAuthRefusal(text string) bool {
	refusals := []error{rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty}
	return slices.ContainsFunc(refusals, func(err error) bool { return strings.Contains(text, err.Error()) })
}

// putWithLease writes the key as root, and returns the lease that it is attached to.
func putWithLease(t *testing.T, c *cluster.Cluster, key string) int64 {
	ctx, admin := harnessContext(t, setupTimeout), leaderOf(t, c).Client()
	lease, err := admin.Grant(ctx, 600)
	must(t, err)
	_, err = admin.Put(ctx, key, "", clientv3.WithLease(lease.ID))
	must(t, err)
	return int64(lease.ID)
}

// All users share one connection, as they do behind another proxy.
func TestAgedWatchGainsNothingFromAnotherUsersLogin(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		addLimitedUser(t, c, "allowed", "revoked")
		conn, member := rawDial(t, grpcGatewayStart(t, c, gatewayAsRoot).address, nil), followersOf(t, c)[0].ID()
		logInAsLimited := func() onceClient { return logInOnce(t, conn, headerToken, limitedUser, limitedUser) }
		logInAsApp := func() onceClient { return logInOnce(t, conn, headerToken, cluster.AppUser, cluster.AppPassword) }
		limited := logInAsLimited()
		revoked, ofApp := limited.watchAt(member, "revoked"), logInAsApp().watchAt(member, "revoked")
		time.Sleep(pastTokenLifetime)
		_, err := leaderOf(t, c).Client().RoleRevokePermission(t.Context(), limitedUser, "revoked", "")
		must(t, err)
		must(t, logInAsApp().put("key"))
		must(t, logInAsLimited().put("allowed"))
		must(t, logInOnce(t, conn, headerToken, cluster.RootUser, cluster.RootPassword).put("key"))

		breakStreamsAt(t, c, member)
		lease := putWithLease(t, c, "revoked")
		revoked.expectEnd("the watch whose permission is revoked")
		limited.expectNoAccess("the limited user", "revoked", lease)
		// This watch may end for its own token's sake, but not for the permissions of the limited user.
		if err := ofApp.awaitEvent(); strings.Contains(fmt.Sprint(err), rpctypes.ErrPermissionDenied.Error()) {
			t.Errorf("the watch of the user who may read all keys got %v", err)
		}
	})
}

// clientv3 can log in again, so each user's permitted watch must last as well.
func TestAgedWatchesOfTwoUsersKeepTheirOwnPermissions(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		addLimitedUser(t, c, "quiet", "revoked")
		cfg := gatewayClientConfig(t, c)
		app := newOfficialClient(t, cfg)
		cfg.Username, cfg.Password = limitedUser, limitedUser
		w := watchOnFollower(t, c, newOfficialClient(t, cfg))
		revoked := w.app.Watch(t.Context(), "revoked", clientv3.WithCreatedNotify())
		must(t, new(w.next(revoked)).Err())
		var ofApp clientv3.WatchChan
		eventually(t, setupTimeout, "both users watch at one member", func() bool {
			ofApp = clientv3.NewWatcher(app).Watch(t.Context(), "revoked", clientv3.WithCreatedNotify())
			return w.next(ofApp).Header.GetMemberId() == w.follower.ID()
		})
		w.mustDeliver(w.events, "quiet") // Before its first event, clientv3 itself resumes a watch one revision too early.
		w.mustDeliver(revoked, "revoked")
		w.next(ofApp)
		time.Sleep(pastTokenLifetime)
		_, err := w.admin.RoleRevokePermission(t.Context(), limitedUser, "revoked", "")
		must(t, err)
		for _, cli := range []*clientv3.Client{w.app, app} {
			_, err := cli.Put(harnessContext(t, setupTimeout), "quiet", "")
			must(t, err)
			w.nextNews(w.events)
		}

		w.follower.Etcd().Kill()
		revisions := map[clientv3.WatchChan]int64{w.events: w.put("quiet", ""), ofApp: w.put("revoked", "")}
		// This watch is read first, because clientv3 offers its error only for a moment.
		if r := w.nextNews(revoked); len(r.Events) > 0 || !strings.Contains(fmt.Sprint(r.Err()), rpctypes.ErrPermissionDenied.Error()) {
			t.Errorf("the revoked watch got %v (%v), want it to be denied", r.Events, r.Err())
		}
		for events, revision := range revisions {
			w.expectEvent(events, revision)
		}
	})
}

// formerOwnerGainsNothing has lockOut give the limited user's name to somebody with the new password, who then logs in.
func formerOwnerGainsNothing(t *testing.T, c *cluster.Cluster, lockOut func(admin *clientv3.Client, newPassword string)) {
	const newPassword = "new-password"
	addLimitedUser(t, c, "allowed")
	address, member := grpcGatewayStart(t, c, gatewayAsRoot).address, followersOf(t, c)[0].ID()
	former := logInOnce(t, rawDial(t, address, nil), headerToken, limitedUser, limitedUser)
	watch := former.watchAt(member, "allowed")
	time.Sleep(pastTokenLifetime)
	lockOut(leaderOf(t, c).Client(), newPassword)
	must(t, logInOnce(t, rawDial(t, address, nil), headerToken, limitedUser, newPassword).put("allowed"))
	must(t, watch.awaitEvent()) // etcd itself keeps serving the watch.

	breakStreamsAt(t, c, member)
	lease := putWithLease(t, c, "allowed")
	watch.expectEnd("the former owner's watch")
	former.expectNoAccess("the former owner", "allowed", lease)
}

func TestOldPasswordGainsNothingFromALoginWithTheNewOne(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		formerOwnerGainsNothing(t, c, func(admin *clientv3.Client, newPassword string) {
			_, err := admin.UserChangePassword(t.Context(), limitedUser, newPassword)
			must(t, err)
		})
	})
}

func TestDeletedUserGainsNothingFromANewUserOfTheSameName(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		formerOwnerGainsNothing(t, c, func(admin *clientv3.Client, newPassword string) {
			_, err := admin.UserDelete(t.Context(), limitedUser)
			must(t, err)
			_, err = admin.UserAdd(t.Context(), limitedUser, newPassword)
			must(t, err)
			_, err = admin.UserGrantRole(t.Context(), limitedUser, limitedUser)
			must(t, err)
		})
	})
}

// withWrongSecret keeps all that a token says of its login, and replaces its random part or its signature.
func withWrongSecret(token string) string {
	parts := strings.Split(token, ".")
	secret := &parts[0]
	if isJWT := len(parts) == 3; isJWT {
		secret = &parts[2]
	}
	*secret = strings.Repeat("A", len(*secret))
	return strings.Join(parts, ".")
}

func TestMadeUpOrExpiredTokenGainsNothingFromALogin(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		address := grpcGatewayStart(t, c, gatewayAsRoot).address
		expired := logInOnce(t, rawDial(t, address, nil), headerToken, cluster.AppUser, cluster.AppPassword)
		time.Sleep(pastTokenLifetime)
		lease, conn := putWithLease(t, c, "key"), rawDial(t, address, nil)
		valid, token := logIn(t, conn, cluster.AppUser, cluster.AppPassword)
		must(t, rawPut(valid, conn, "other"))

		expired.expectNoAccess("an expired token", "key", lease)
		for _, header := range []tokenHeader{headerToken, headerAuthorization} {
			for _, madeUp := range []string{withWrongSecret(token), "made-up"} {
				clientWithToken(t, conn, header, madeUp).expectNoAccess(fmt.Sprintf("%q in %q", madeUp, header), "key", lease)
			}
		}
	})
}

// Both callers share one connection, as they do behind a service mesh.
func TestNewWatchOnAnOldStreamGainsNothingFromANewerLogin(t *testing.T) {
	t.Parallel()
	for name, movesFirst := range map[string]bool{"at its first member": false, "after a failover": true} {
		t.Run(name, func(t *testing.T) {
			simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
				const newPassword = "new-password"
				addLimitedUser(t, c, "allowed")
				conn, member := rawDial(t, grpcGatewayStart(t, c, gatewayAsRoot).address, nil), followersOf(t, c)[0].ID()
				watch := logInOnce(t, conn, headerToken, limitedUser, limitedUser).watchAt(member, "allowed")
				admin := leaderOf(t, c).Client()
				_, err := admin.UserChangePassword(t.Context(), limitedUser, newPassword)
				must(t, err)
				_, err = admin.RoleGrantPermission(t.Context(), limitedUser, "secret", "", clientv3.PermissionType(clientv3.PermReadWrite))
				must(t, err)
				newOwner := logInOnce(t, conn, headerToken, limitedUser, newPassword)
				must(t, newOwner.put("secret"))
				if time.Sleep(time.Second); movesFirst {
					breakStreamsAt(t, c, member)
				}

				for _, key := range []string{"secret", "secret", "allowed"} {
					request := createRequest(key)
					request.GetCreateRequest().StartRevision = 1
					must(t, watch.Send(request))
					if r := watch.next(); !r.Created || !r.Canceled || !isAuthRefusal(r.CancelReason) {
						t.Fatalf("the new watch of %q got %v, want etcd's refusal", key, r)
					}
					time.Sleep(2 * time.Second)
				}
				must(t, newOwner.put("allowed"))
				must(t, watch.awaitEvent()) // etcd has allowed this watch.
			})
		})
	}
}
