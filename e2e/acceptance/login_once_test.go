//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

const (
	// tokenLifetime stands for etcd's five minutes. It is longer than the interval at which the gateway refreshes tokens.
	tokenLifetime = 25 * time.Second
	// pastTokenLifetime allows for etcd, which looks for expired tokens once a second.
	pastTokenLifetime = tokenLifetime + 3*time.Second
)

// tokenKind is what the members issue at a login.
type tokenKind string

const (
	simpleTokens tokenKind = "simple" // Each member extends one whenever it sees it.
	jwtTokens    tokenKind = "JWT"    // They have a fixed lifetime.
)

// tokenHeader is the metadata key under which a client sends its token.
type tokenHeader string

const (
	headerToken         tokenHeader = "token"
	headerAuthorization tokenHeader = "authorization"
)

// startWithTokens starts three members whose tokens last for tokenLifetime.
func startWithTokens(t *testing.T, kind tokenKind) *cluster.Cluster {
	flag := fmt.Sprint("--auth-token-ttl=", tokenLifetime.Seconds())
	if kind == jwtTokens {
		flag = fmt.Sprint(jwtFlags(t)[0], ",ttl=", tokenLifetime)
	}
	return startWatchCluster(t, cluster.Config{Auth: true, EtcdFlags: []string{flag}})
}

// simulateWithEachTokenKind runs the test on a cluster with simple tokens, and on one with JWTs.
func simulateWithEachTokenKind(t *testing.T, test func(*testing.T, *cluster.Cluster)) {
	t.Parallel()
	for _, kind := range []tokenKind{simpleTokens, jwtTokens} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T) { test(t, startWithTokens(t, kind)) })
		})
	}
}

// onceClient is a client on raw stubs. It keeps one token for ever, and repeats nothing.
type onceClient struct {
	t    *testing.T
	conn *grpc.ClientConn
	ctx  context.Context // It carries the token.
}

func clientWithToken(t *testing.T, conn *grpc.ClientConn, header tokenHeader, token string) onceClient {
	return onceClient{t, conn, metadata.AppendToOutgoingContext(harnessContext(t, 5*time.Minute), string(header), token)}
}

func logInOnce(t *testing.T, conn *grpc.ClientConn, header tokenHeader, user, password string) onceClient {
	t.Helper()
	_, token := logIn(t, conn, user, password)
	return clientWithToken(t, conn, header, token)
}

// logInAtEach returns one client of the application's user for each address.
func logInAtEach(t *testing.T, header tokenHeader, addresses []string) (clients []onceClient) {
	t.Helper()
	for _, address := range addresses {
		clients = append(clients, logInOnce(t, rawDial(t, address, nil), header, cluster.AppUser, cluster.AppPassword))
	}
	return clients
}

// directAddresses returns the members' addresses, which no network fault affects.
func directAddresses(c *cluster.Cluster) (addresses []string) {
	for _, m := range c.Members() {
		addresses = append(addresses, m.Client().Endpoints()[0])
	}
	return addresses
}

func (c onceClient) put(key string) error { return rawPut(c.ctx, c.conn, key) }

func (c onceClient) openWatch(key string) rawWatch {
	c.t.Helper()
	return openRawWatchWith(c.ctx, c.t, c.conn, &pb.WatchCreateRequest{Key: []byte(key)})
}

// rawLease is a lease that is renewed on raw stubs.
type rawLease struct {
	client onceClient
	id     int64
	stream pb.Lease_LeaseKeepAliveClient // It is nil before the first renewal.
}

func (c onceClient) newLease() *rawLease {
	c.t.Helper()
	lease, err := pb.NewLeaseClient(c.conn).LeaseGrant(c.ctx, &pb.LeaseGrantRequest{TTL: 600})
	must(c.t, err)
	return &rawLease{client: c, id: lease.ID}
}

// renew keeps to one stream.
func (l *rawLease) renew() (err error) {
	if l.stream == nil {
		if l.stream, err = pb.NewLeaseClient(l.client.conn).LeaseKeepAlive(l.client.ctx); err != nil {
			return err
		}
	}
	_ = l.stream.Send(&pb.LeaseKeepAliveRequest{ID: l.id}) // Recv has the error.
	renewed, err := l.stream.Recv()
	if err == nil && renewed.TTL <= 0 {
		return errors.New("the lease has expired")
	}
	return err
}

// renewOnNewStream leaves the stream of renew as it is.
func (l *rawLease) renewOnNewStream() error {
	once := rawLease{client: l.client, id: l.id}
	ctx, cancel := context.WithCancel(once.client.ctx)
	defer cancel()
	once.client.ctx = ctx
	return once.renew()
}

// awaitEvent returns nil at the next event, and otherwise says how the watch or its stream has ended.
func (w rawWatch) awaitEvent() error {
	for {
		switch r, err := w.Recv(); {
		case err != nil:
			return err
		case len(r.Events) > 0:
			return nil
		case r.Canceled:
			return fmt.Errorf("the watch is canceled: %s", r.CancelReason)
		}
	}
}
