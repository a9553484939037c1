//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/fault"
)

// These tests make the same calls at a member and through quorumwise, and compare what they return and what they leave
// in the store. They run on the etcd of -watch-etcd.

// lockTranscript records the calls of one client. Revisions count from its start, so that transcripts are comparable.
type lockTranscript struct {
	*testing.T
	ctx   context.Context // It has any token.
	conn  *grpc.ClientConn
	admin *clientv3.Client
	base  int64
	lines []string
}

const parityLease, rivalLease, unknownLease = 0x1a, 0x2b, 0x3c

func (s *lockTranscript) note(call string, header *pb.ResponseHeader, result string, err error) {
	if err != nil {
		result = err.Error()
	} else {
		result += fmt.Sprintf(" at revision %d, with IDs: %t", header.GetRevision()-s.base, header.GetClusterId() != 0 && header.GetMemberId() != 0 && header.GetRaftTerm() != 0)
	}
	keys, err := s.admin.Get(harnessContext(s.T, setupTimeout), "", clientv3.WithFromKey())
	must(s, err)
	for _, kv := range keys.Kvs {
		result += fmt.Sprintf("; %s=%q, created at %d, lease %x", kv.Key, kv.Value, kv.CreateRevision-s.base, kv.Lease)
	}
	s.lines = append(s.lines, call+": "+result)
}

func (s *lockTranscript) lock(name string, lease int64) {
	r, err := v3lockpb.NewLockClient(s.conn).Lock(s.ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: lease})
	s.note("Lock "+name, r.GetHeader(), string(r.GetKey()), err)
}

func (s *lockTranscript) unlock(key string) {
	r, err := v3lockpb.NewLockClient(s.conn).Unlock(s.ctx, &v3lockpb.UnlockRequest{Key: []byte(key)})
	s.note("Unlock "+key, r.GetHeader(), "", err)
}

func (s *lockTranscript) campaign(name, value string, lease int64) *v3electionpb.LeaderKey {
	r, err := v3electionpb.NewElectionClient(s.conn).Campaign(s.ctx, &v3electionpb.CampaignRequest{Name: []byte(name), Value: []byte(value), Lease: lease})
	leader := r.GetLeader()
	s.note("Campaign "+name, r.GetHeader(), fmt.Sprintf("%s %s %d %x", leader.GetName(), leader.GetKey(), leader.GetRev()-s.base, leader.GetLease()), err)
	return leader
}

func (s *lockTranscript) resign(leader *v3electionpb.LeaderKey) {
	r, err := v3electionpb.NewElectionClient(s.conn).Resign(s.ctx, &v3electionpb.ResignRequest{Leader: leader})
	s.note("Resign", r.GetHeader(), "", err)
}

// rivalHolds gives the lock to somebody else, and frees it once the call has queued.
func (s *lockTranscript) rivalHolds(call func()) {
	_, err := s.admin.Put(s.Context(), "lock/rival", "", clientv3.WithLease(rivalLease))
	must(s, err)
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		call()
	}()
	eventually(s, setupTimeout, "the call queues", func() bool { return countKeys(s.T, s.admin, "lock/") == 2 })
	time.Sleep(200 * time.Millisecond)
	_, err = s.admin.Delete(s.Context(), "lock/rival")
	must(s, err)
	<-returned
}

// record plays a script on an empty store.
func record(ctx context.Context, t *testing.T, c *cluster.Cluster, conn *grpc.ClientConn, script func(*lockTranscript)) string {
	s := &lockTranscript{T: t, ctx: ctx, conn: conn, admin: leaderOf(t, c).Client()}
	emptied, err := s.admin.Delete(t.Context(), "", clientv3.WithFromKey())
	must(t, err)
	s.base = emptied.Header.Revision
	for _, id := range []int64{parityLease, rivalLease} {
		_, _ = pb.NewLeaseClient(s.admin.ActiveConnection()).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: id, TTL: 600}) // It may exist.
	}
	script(s)
	return strings.Join(s.lines, "\n")
}

// lockClients are connections without a login of their own.
type lockClients struct {
	member *grpc.ClientConn
	ours   map[entry]*grpc.ClientConn
}

func connectLockClients(t *testing.T, c *cluster.Cluster) lockClients {
	cfg := c.ClientConfig()
	cfg.Username, cfg.Password = "", ""
	clients := lockClients{ours: map[entry]*grpc.ClientConn{viaLibrary: newClient(t, cfg).ActiveConnection()}}
	cfg.Endpoints = []string{leaderOf(t, c).Endpoint()}
	clients.member = newOfficialClient(t, cfg).ActiveConnection()
	if cfg.TLS == nil {
		clients.ours[viaGateway] = rawDial(t, grpcGatewayStart(t, c).address, nil)
		return clients
	}
	front := newGatewayTLS(t)
	front.certified.ServerName = "127.0.0.1" // A simulated gateway has another address.
	clients.ours[viaGateway] = rawDial(t, grpcGatewayStart(t, c, append(front.mutualFlags, "--lend-certificate")...).address, front.certified)
	return clients
}

func (clients lockClients) expectSame(ctx context.Context, t *testing.T, c *cluster.Cluster, name string, script func(*lockTranscript)) {
	t.Helper()
	want := record(ctx, t, c, clients.member, script)
	t.Logf("%s, at a member:\n%s", name, want)
	for via, conn := range clients.ours {
		if got := record(ctx, t, c, conn, script); got != want {
			t.Errorf("%s, through the %s:\n%s", name, via, got)
		}
	}
}

var lockScripts = map[string]func(*lockTranscript){
	"lock and unlock": func(s *lockTranscript) {
		for _, name := range []string{"lock", "", "a/b", "\xff"} {
			s.lock(name, parityLease)
			s.unlock(name + "/1a")
			s.unlock(name + "/1a")
		}
	},
	"campaign and resign": func(s *lockTranscript) {
		first := s.campaign("lock", "one", parityLease)
		s.resign(first)
		second := s.campaign("lock", "two", parityLease)
		s.resign(first)
		s.resign(second)
	},
	"after a wait": func(s *lockTranscript) {
		s.rivalHolds(func() { s.lock("lock", parityLease) })
		s.unlock("lock/1a")
		s.rivalHolds(func() { s.campaign("lock", "value", parityLease) })
	},
	"bad requests": func(s *lockTranscript) {
		s.lock("lock", unknownLease)
		s.campaign("lock", "", -1)
		s.campaign("lock", strings.Repeat("x", 1600<<10), parityLease)
		s.unlock("")
		s.resign(nil)
		s.resign(&v3electionpb.LeaderKey{})
	},
}

func TestLockRPCsAnswerAsEtcdDoes(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]cluster.Config{"plain": {Members: 1}, "TLS and passwords": {Members: 1, TLS: true, Auth: true}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				c := startWatchCluster(t, cfg)
				clients, ctx := connectLockClients(t, c), t.Context()
				if cfg.Auth {
					ctx = logInOnce(t, clients.member, headerToken, cluster.AppUser, cluster.AppPassword).ctx
				}
				for name, script := range lockScripts {
					clients.expectSame(ctx, t, c, name, script)
				}
			})
		})
	}
}

func TestLockRPCsWithoutALeaseGetOneForAMinute(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWatchCluster(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		won, err := v3electionpb.NewElectionClient(conn).Campaign(t.Context(), &v3electionpb.CampaignRequest{Name: []byte(lockName)})
		must(t, err)
		lease, err := leaderOf(t, c).Client().TimeToLive(t.Context(), clientv3.LeaseID(won.Leader.Lease), clientv3.WithAttachedKeys())
		must(t, err)
		if want := fmt.Sprintf("[%s/%x]", lockName, won.Leader.Lease); lease.GrantedTTL != 60 || fmt.Sprintf("%s", lease.Keys) != want {
			t.Errorf("the lease lasts %d s and has the keys %s, want 60 s and %s", lease.GrantedTTL, lease.Keys, want)
		}
	})
}

// etcd would tell a Campaign that it leads, and etcd 3.4 a Lock too.
func TestWaiterWhoseLeaseEndsGetsAnError(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWatchCluster(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		admin := leaderOf(t, c).Client()
		for rpc, want := range map[lockRPC]error{lockCall: concurrency.ErrSessionExpired, campaignCall: concurrency.ErrElectionNotLeader} {
			holder, lease, outcome := atMember(leaderOf(t, c), lockName).queue(t, c), grantLease(t, conn), make(chan error)
			go func() {
				_, err := rpc.call(t.Context(), conn, lockName, lease)
				outcome <- err
			}()
			eventually(t, setupTimeout, "the call queues", func() bool { return countKeys(t, admin, lockName) == 2 })
			for _, id := range []int64{lease, holder.lease} {
				_, err := admin.Revoke(t.Context(), clientv3.LeaseID(id))
				must(t, err)
			}
			expectError(t, string(rpc), <-outcome, status.Error(codes.Unknown, want.Error()))
		}
	})
}

func TestRepeatedCampaignOfTheLeaderKeepsItsKeyAndSetsItsValue(t *testing.T) {
	simulateWithEachEntry(t, func(t *testing.T, via entry) {
		c := startWatchCluster(t, cluster.Config{})
		conn, _ := via.connect(t, c)
		elections, lease := v3electionpb.NewElectionClient(conn), grantLease(t, conn)
		observers := observeElection(t.Context(), t, c, conn, 1)
		var revisions []int64
		for _, value := range []string{"first", "first", "second"} {
			won, err := elections.Campaign(t.Context(), &v3electionpb.CampaignRequest{Name: []byte(lockName), Lease: lease, Value: []byte(value)})
			must(t, err)
			revisions, observers.proclaimed = append(revisions, won.Leader.Rev), append(observers.proclaimed, value)
			time.Sleep(time.Second)
		}
		if len(slices.Compact(revisions)) != 1 {
			t.Errorf("the leader's key has had the create revisions %v", revisions)
		}
		observers.expectEachValueOnce().expectNone(t, "streams")
	})
}

// lockUsers have these permissions on the prefix of the lock.
var lockUsers = map[string]clientv3.PermissionType{
	"reader": clientv3.PermissionType(clientv3.PermRead), "writer": clientv3.PermissionType(clientv3.PermWrite),
	"locker": clientv3.PermissionType(clientv3.PermReadWrite),
}

func addLockUsers(t *testing.T, c *cluster.Cluster) {
	ctx, admin := harnessContext(t, setupTimeout), leaderOf(t, c).Client()
	for name, permission := range lockUsers {
		_, err := admin.UserAdd(ctx, name, name)
		must(t, err)
		_, err = admin.RoleAdd(ctx, name)
		must(t, err)
		_, err = admin.UserGrantRole(ctx, name, name)
		must(t, err)
		_, err = admin.RoleGrantPermission(ctx, name, "lock/", "lock0", permission)
		must(t, err)
	}
	(&watchTest{T: t, cluster: c}).sync()
}

// The gateway's own user may write every key.
func TestLockRPCsNeedThePermissionsOfEtcdsOwn(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		addLockUsers(t, c)
		clients := connectLockClients(t, c)
		script := func(s *lockTranscript) {
			s.lock("elsewhere", parityLease)
			s.lock("lock", parityLease)
			s.unlock("lock/1a")
			s.resign(s.campaign("lock", "value", parityLease))
			held, err := s.admin.Put(s.Context(), "lock/rival", "")
			must(s, err)
			s.resign(&v3electionpb.LeaderKey{Key: []byte("lock/rival"), Rev: held.Header.Revision, Lease: rivalLease})
			s.unlock("lock/rival")
		}
		for name := range lockUsers {
			clients.expectSame(logInOnce(t, clients.member, headerAuthorization, name, name).ctx, t, c, name, script)
		}
		clients.expectSame(logInOnce(t, clients.member, headerToken, "locker", "locker").ctx, t, c, "a wait", lockScripts["after a wait"])
	})
}

// etcd's own RPCs lose the code of these errors.
func TestLockRPCsReportATokenAsAPutDoes(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		clients, lease := connectLockClients(t, c), grantLease(t, leaderOf(t, c).Client().ActiveConnection())
		for _, ctx := range []context.Context{t.Context(), metadata.AppendToOutgoingContext(t.Context(), string(headerToken), "made-up")} {
			want := status.Convert(rawPut(ctx, clients.member, "key"))
			for via, conn := range clients.ours {
				for _, rpc := range []lockRPC{lockCall, campaignCall} {
					_, err := rpc.call(ctx, conn, lockName, lease)
					expectError(t, fmt.Sprint(rpc, " through the ", via), err, want.Err())
				}
				_, err := v3lockpb.NewLockClient(conn).Unlock(ctx, &v3lockpb.UnlockRequest{Key: []byte("key")})
				expectError(t, fmt.Sprint("Unlock through the ", via), err, want.Err())
			}
		}
	})
}

func TestWaiterOfClientv3KeepsItsPlaceWhenItsTokenExpires(t *testing.T) {
	simulateWithEachTokenKind(t, func(t *testing.T, c *cluster.Cluster) {
		var queue []*contender
		for _, cli := range []*clientv3.Client{newClient(t, c.ClientConfig()), newOfficialClient(t, gatewayClientConfig(t, c))} {
			for i := range 3 {
				queue = append(queue, contender{rpc: rpcOf(i), conn: cli.ActiveConnection(), lock: lockName}.queue(t, c))
			}
		}
		time.Sleep(pastTokenLifetime)
		expectTurnsInOrder(t, queue[:2])
		_, err := leaderOf(t, c).Client().RoleAdd(t.Context(), "new") // This outdates every JWT.
		must(t, err)
		injectFault(t, fault.Cut, c, followersOf(t, c)[0])
		expectTurnsInOrder(t, queue[2:])
	})
}

func TestWaiterOfTheGatewayAvoidsAMemberThatHasForgottenItsToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWithTokens(t, simpleTokens)
		conn, _ := viaGateway.connect(t, c)
		ctx, abandon := context.WithCancel(logInOnce(t, conn, headerToken, cluster.AppUser, cluster.AppPassword).ctx)
		restartAFollower(t, c)
		w := queueWaitingCalls(ctx, t, c, conn)
		before := watchStreamsStarted(t, c)
		time.Sleep(3 * time.Second)
		const ofDiscovery = 9 // Each survey opens one at each member.
		if opened := watchStreamsStarted(t, c) - before; opened > ofDiscovery {
			t.Errorf("%d watches were opened while the calls only had to wait", opened)
		}
		abandon()
		w.expectEnded(codes.Canceled, time.Second)
	})
}

// etcd 3.4 refuses every Txn then, but not a deletion.
func TestUnlockWorksWhenTheDatabaseIsFull(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Members: 1, EtcdFlags: []string{"--quota-backend-bytes=1000000"}})
	conn, _ := viaGateway.connect(t, c)
	var queue []*contender
	for range 2 {
		queue = append(queue, contender{rpc: lockCall, conn: conn, lock: lockName}.queue(t, c))
	}
	admin := leaderOf(t, c).Client()
	eventually(t, setupTimeout, "the database is over its quota", func() bool {
		_, err := admin.Put(t.Context(), "filler", strings.Repeat("x", 300_000))
		return err != nil
	})
	expectTurnsInOrder(t, queue)
}
