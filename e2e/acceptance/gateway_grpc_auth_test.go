//go:build acceptance

package acceptance

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/testcert"
)

const (
	// limitedUser has its name as its password and role.
	limitedUser = "limited"
	// gatewayAsRoot gives the gateway every permission that a caller could gain from it.
	gatewayAsRoot = "--user=" + cluster.RootUser + ":" + cluster.RootPassword
)

// gatewayTLS is TLS between a gateway and its clients, from a CA that etcd does not know.
type gatewayTLS struct {
	serverFlags, mutualFlags []string
	anonymous, certified     *tls.Config // A client without a certificate, and one with.
}

func newGatewayTLS(t *testing.T) gatewayTLS {
	dir := t.TempDir()
	issue := func(name string, r testcert.Request) (pair *testcert.Pair, certFile, keyFile string) {
		pair, err := testcert.Issue(r)
		must(t, err)
		certFile, keyFile = filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key")
		must(t, pair.Write(certFile, keyFile))
		return pair, certFile, keyFile
	}
	ca, caFile, _ := issue("ca", testcert.Request{CommonName: "gateway CA"})
	_, certFile, keyFile := issue("server", testcert.Request{Issuer: ca, Hosts: []string{"127.0.0.1"}})
	client, _, _ := issue("client", testcert.Request{Issuer: ca, CommonName: cluster.RootUser}) // etcd must never see this name.
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	flags := []string{"--cert-file", certFile, "--key-file", keyFile}
	return gatewayTLS{
		serverFlags: flags, mutualFlags: slices.Concat(flags, []string{"--trusted-ca-file", caFile}),
		anonymous: &tls.Config{RootCAs: roots},
		certified: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{client.Cert.Raw}, PrivateKey: client.Key}}},
	}
}

// addLimitedUser adds a user that may read and write only the given keys.
func addLimitedUser(t *testing.T, c *cluster.Cluster, keys ...string) {
	ctx, admin := harnessContext(t, setupTimeout), leaderOf(t, c).Client()
	_, err := admin.UserAdd(ctx, limitedUser, limitedUser)
	must(t, err)
	_, err = admin.RoleAdd(ctx, limitedUser)
	must(t, err)
	_, err = admin.UserGrantRole(ctx, limitedUser, limitedUser)
	must(t, err)
	for _, key := range keys {
		_, err = admin.RoleGrantPermission(ctx, limitedUser, key, "", clientv3.PermissionType(clientv3.PermReadWrite))
		must(t, err)
	}
	(&watchTest{T: t, cluster: c}).sync()
}

// logIn returns a token, and a context whose calls carry it.
func logIn(t *testing.T, conn *grpc.ClientConn, user, password string) (context.Context, string) {
	t.Helper()
	ctx := harnessContext(t, setupTimeout)
	login, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: password})
	must(t, err)
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.Token), login.Token
}

func rawPut(ctx context.Context, conn *grpc.ClientConn, key string) error {
	_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key)})
	return err
}

func expectError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// expectJSON puts the key "key" through the JSON API, and looks for a text in the response.
func expectJSON(t *testing.T, address string, config *tls.Config, token, want string) {
	t.Helper()
	if got, err := jsonCall(harnessContext(t, setupTimeout), address, config, token, "/v3/kv/put", jsonKey); err != nil || !strings.Contains(got, want) {
		t.Errorf("JSON: got %s, %v, want %q", got, err, want)
	}
}

func TestGRPCGatewayServesTLSOnBothSides(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Members: 1, TLS: true, EtcdFlags: []string{"--client-cert-auth=false", "--trusted-ca-file="}})
	front := newGatewayTLS(t)
	g := grpcGatewayStart(t, c, append(front.serverFlags, "--cert=", "--key=")...)
	must(t, rawPut(harnessContext(t, setupTimeout), rawDial(t, g.address, front.anonymous), "key"))
	expectJSON(t, g.address, front.anonymous, "", "200 OK")
}

func TestGRPCGatewayLendsItsCertificateOnlyToItsOwnClients(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{TLS: true, Auth: true})
	addLimitedUser(t, c, "allowed")
	lent, err := c.IssueCert(cluster.AppUser)
	must(t, err)
	front := newGatewayTLS(t)
	g := grpcGatewayStart(t, c, append(front.mutualFlags, gatewayAsRoot, "--cert", lent.Cert, "--key", lent.Key, "--lend-certificate")...)
	conn, ctx := rawDial(t, g.address, front.certified), harnessContext(t, setupTimeout)

	must(t, rawPut(ctx, conn, "key"))
	_, err = pb.NewAuthClient(conn).UserList(ctx, &pb.AuthUserListRequest{})
	expectError(t, "a call that needs root, without a token", err, rpctypes.ErrGRPCPermissionDenied)
	limited, _ := logIn(t, conn, limitedUser, limitedUser)
	must(t, rawPut(limited, conn, "allowed"))
	expectError(t, "a put that only the certificate allows, with a token", rawPut(limited, conn, "key"), rpctypes.ErrGRPCPermissionDenied)
	openRawWatchWith(limited, t, conn, &pb.WatchCreateRequest{Key: []byte("key")}).expectRefusal("permission denied")
	// etcd refuses JSON from any certificate that has a common name.
	expectJSON(t, g.address, front.certified, "", "CommonName of client sending a request against gateway")

	ofEtcd, err := c.Certs().Config()
	must(t, err)
	foreign := front.anonymous.Clone()
	foreign.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &ofEtcd.Certificates[0], nil }
	for name, config := range map[string]*tls.Config{"plain text": nil, "no certificate": front.anonymous, "a certificate of etcd's CA": foreign} {
		if err := rawPut(ctx, rawDial(t, g.address, config), "key"); status.Code(err) != codes.Unavailable {
			t.Errorf("gRPC with %s: got %v, want no connection", name, err)
		}
		if got, err := jsonCall(ctx, g.address, config, "", "/v3/kv/put", jsonKey); err == nil {
			t.Errorf("JSON with %s: got %s, want no connection", name, got)
		}
	}
}

// This is how docs/gateway.md makes clients log in although etcd requires a certificate.
func TestGRPCGatewayMakesClientsLogInWithANamelessCertificate(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Members: 1, TLS: true, Auth: true})
	lent, err := c.IssueCert("")
	must(t, err)
	front := newGatewayTLS(t)
	g := grpcGatewayStart(t, c, append(front.mutualFlags, gatewayAsRoot, "--cert", lent.Cert, "--key", lent.Key, "--lend-certificate")...)
	conn := rawDial(t, g.address, front.certified)
	expectError(t, "a put without a token", rawPut(harnessContext(t, setupTimeout), conn, "key"), rpctypes.ErrGRPCPermissionDenied)
	expectJSON(t, g.address, front.certified, "", rpctypes.ErrPermissionDenied.Error())
	app, token := logIn(t, conn, cluster.AppUser, cluster.AppPassword)
	must(t, rawPut(app, conn, "key"))
	expectJSON(t, g.address, front.certified, token, "200 OK")
}

func TestGRPCGatewayLendsNobodyItsLogin(t *testing.T) {
	t.Parallel()
	c := startWatchCluster(t, cluster.Config{Auth: true})
	addLimitedUser(t, c, "allowed", "revoked")
	g := grpcGatewayStart(t, c, gatewayAsRoot)
	conn, anonymous := rawDial(t, g.address, nil), harnessContext(t, setupTimeout)
	limited, token := logIn(t, conn, limitedUser, limitedUser)
	_, err := pb.NewClusterClient(conn).MemberList(anonymous, &pb.MemberListRequest{})
	expectError(t, "MemberList, which the gateway also calls for itself", err, rpctypes.ErrGRPCUserEmpty)
	for _, caller := range []struct {
		ctx   context.Context
		token string
		want  error
	}{{anonymous, "", rpctypes.ErrGRPCUserEmpty}, {limited, token, rpctypes.ErrGRPCPermissionDenied}} {
		expectError(t, "Put", rawPut(caller.ctx, conn, "key"), caller.want)
		_, err := pb.NewKVClient(conn).Range(caller.ctx, &pb.RangeRequest{Key: []byte("key")})
		expectError(t, "Range", err, caller.want)
		snapshot, err := pb.NewMaintenanceClient(conn).Snapshot(caller.ctx, &pb.SnapshotRequest{})
		must(t, err)
		_, err = snapshot.Recv()
		expectError(t, "Snapshot", err, caller.want)
		expectJSON(t, g.address, nil, caller.token, status.Convert(caller.want).Message())
		ctx, cancel := context.WithCancel(caller.ctx)
		openRawWatchWith(ctx, t, conn, &pb.WatchCreateRequest{Key: []byte("key")}).expectRefusal("etcdserver: ")
		cancel()
	}

	// etcd checks a watch's permission only at its creation. So the revoked one ends exactly if the
	// gateway creates it on the next member as the caller.
	const allowed, revoked = 0, 1
	watch := openRawWatchWith(limited, t, conn, &pb.WatchCreateRequest{Key: []byte("allowed")}, &pb.WatchCreateRequest{Key: []byte("revoked")})
	watch.expectCreated(allowed)
	follower := asFollower(t, c, watch.expectCreated(revoked))
	w := &watchTest{T: t, cluster: c, admin: leaderOf(t, c).Client()}
	_, err = w.admin.RoleRevokePermission(anonymous, limitedUser, "revoked", "")
	must(t, err)
	w.sync()
	follower.Etcd().Kill()
	w.put("revoked", "secret")
	if r := watch.next(); r.WatchId != revoked || !r.Canceled || len(r.Events) > 0 || !strings.Contains(r.CancelReason, "permission denied") {
		t.Fatalf("got %v, want the revoked watch to be canceled with etcd's reason", r)
	}
	watch.expectEvents(map[int64][]int64{allowed: {w.put("allowed", "")}})
}

func TestGRPCGatewayFailsOverWithPasswords(t *testing.T) {
	t.Parallel()
	const tokenTTL = 2 * time.Second
	for name, tt := range map[string]struct {
		expired bool
		fault   func(*watchTest)
		streams int32 // Only the client can log in again, so an expired token costs it a new stream.
	}{
		"partition":               {false, (*watchTest).partition, 1},
		"expired token/partition": {true, (*watchTest).partition, 2},
		"expired token/crash":     {true, func(w *watchTest) { w.follower.Etcd().Kill() }, 2},
		"expired token/stall":     {true, func(w *watchTest) { w.freeze(func() {}) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				clusterConfig := cluster.Config{Auth: true}
				if tt.expired {
					clusterConfig.EtcdFlags = []string{fmt.Sprint("--auth-token-ttl=", tokenTTL.Seconds())}
				}
				c := startWatchCluster(t, clusterConfig)
				var streams atomic.Int32
				cfg := grpcGatewayStart(t, c, gatewayAsRoot).plainConfig()
				cfg.Username, cfg.Password = cluster.AppUser, cluster.AppPassword
				cfg.DialOptions = []grpc.DialOption{grpc.WithChainStreamInterceptor(
					func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
						streams.Add(1)
						return open(ctx, desc, cc, method, opts...)
					})}
				w := watchOnFollower(t, c, newOfficialClient(t, cfg), clientv3.WithPrefix())
				w.mustDeliver(w.events, "quiet") // Before its first event, clientv3 itself resumes a watch one revision too early.
				if tt.expired {
					// The token expires meanwhile. After the compaction, only the gateway knows where the watch can resume.
					w.compact(max(watchProgressAge, 2*tokenTTL))
				} else {
					defer keepCalling(t, w.app, "busy")()
				}
				tt.fault(w)
				revision, r := w.put("quiet", "new"), w.next(w.events)
				if tt.streams > 1 && r.IsProgressNotify() {
					r = w.next(w.events)
				}
				if len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
					t.Fatalf("got %v (%v), want the event of revision %d", r.Events, r.Err(), revision)
				}
				_, err := w.app.Put(harnessContext(t, setupTimeout), "key", "value")
				must(t, err)
				if n := streams.Load(); n != tt.streams {
					t.Errorf("the client has opened %d streams, want %d", n, tt.streams)
				}
			})
		})
	}
}
