//go:build acceptance

package acceptance

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/membership"
)

// A new role outdates every JWT. The error for that differs between releases, so CI also runs this test on etcd 3.4.16.
func TestOutdatedJWTIsARefusalAndNoOutage(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startWatchCluster(t, cluster.Config{Members: 1, Auth: true, EtcdFlags: jwtFlags(t)})
		ctx, app := harnessContext(t, setupTimeout), newOfficialClient(t, c.ClientConfig())
		anonymous := c.ClientConfig()
		anonymous.Username, anonymous.Password = "", ""
		direct := newOfficialClient(t, anonymous).ActiveConnection()
		gateway := rawDial(t, grpcGatewayStart(t, c, "--user=").address, nil)

		login := membership.NewLogin(cluster.AppUser, cluster.AppPassword)
		must(t, login.Authenticate(ctx, direct))
		lease, err := app.Grant(ctx, 600)
		must(t, err)
		issued, err := app.Authenticate(ctx, cluster.AppUser, cluster.AppPassword)
		must(t, err)
		must(t, errorOf(newOfficialClient(t, c.AdminConfig()).RoleAdd(ctx, "newcomer")))
		outdated := metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, issued.Token)

		put := &pb.PutRequest{Key: []byte("key")}
		_, refusal := pb.NewKVClient(direct).Put(outdated, put)
		t.Logf("etcd answers: %v", refusal)
		if !membership.IsAuthError(refusal) || client.OutcomeUnknown(refusal) {
			t.Errorf("a Put fails with %v, which is not taken for a refusal", refusal)
		}
		if _, err := membership.CheckQuorum(outdated, direct); err != nil {
			t.Errorf("a quorum check fails with %v", err)
		}
		// Logins are rate-limited, so the first calls can still fail.
		eventually(t, setupTimeout, "the login has replaced its token", func() bool {
			return errorOf(pb.NewKVClient(login.Conn(direct)).Put(ctx, put)) == nil
		})
		// If the gateway repeats the request, this call ends at its deadline.
		_, err = v3lockpb.NewLockClient(gateway).Lock(outdated, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(lease.ID)})
		if !membership.IsAuthError(err) {
			t.Errorf("a Lock through the gateway fails with %v, want %v", err, refusal)
		}
	})
}
