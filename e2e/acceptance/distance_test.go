//go:build acceptance

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/prober"
)

// The deadline of a distant client has room for one round trip, but not for two. No wait of ours may use it up.
const distantRTT, distantDeadline = 600 * time.Millisecond, time.Second

func startDistantCluster(t *testing.T) *cluster.Cluster {
	t.Helper()
	c := start(t, cluster.Config{})
	setClientFaults(t, c, c.Members(), cluster.Fault{Delay: distantRTT / 2})
	return c
}

// withOwnDialer returns the configuration of a client that shares its checks with no other.
func withOwnDialer(c *cluster.Cluster, dial func(context.Context, string) (net.Conn, error)) clientv3.Config {
	cfg := c.ClientConfig()
	cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return dial(ctx, address)
	})}
	return cfg
}

// putComparison counts the Puts that the official client gets through, and those of them that ours does not.
type putComparison struct {
	t                *testing.T
	possible, failed atomic.Int32
}

// put has both clients write at the same moment.
func (p *putComparison) put(ours, official *clientv3.Client, when time.Duration) {
	ctx := harnessContext(p.t, distantDeadline)
	reference := make(chan error)
	go func() {
		_, err := official.Put(ctx, "official", "")
		reference <- err
	}()
	_, err := ours.Put(ctx, "ours", "")
	if <-reference != nil {
		return
	}
	if p.possible.Add(1); err != nil {
		p.failed.Add(1)
		p.t.Logf("the Put after %v has failed: %v", when, err)
	}
}

func (p *putComparison) expectNoFailure() {
	p.t.Helper()
	p.t.Logf("of %d Puts that the official client gets through, %d fail", p.possible.Load(), p.failed.Load())
	if p.possible.Load() == 0 || p.failed.Load() > 0 {
		p.t.Error("want some that get through, and none that fails")
	}
}

func TestDistantPutAfterARestMeetsItsDeadline(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const puts, rest = 6, 7 * time.Second
		c := startDistantCluster(t)
		ours, official := newClient(t, c.ClientConfig()), newOfficialClient(t, c.ClientConfig())
		official.ActiveConnection().Connect()
		comparison, began := putComparison{t: t}, time.Now()
		for range puts {
			time.Sleep(rest)
			comparison.put(ours, official, time.Since(began))
		}
		comparison.expectNoFailure()
	})
}

func TestDistantFirstPutMeetsItsDeadline(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startDistantCluster(t)
		comparison := putComparison{t: t}
		var putting sync.WaitGroup
		for age := time.Duration(0); age < 4*time.Second; age += 130 * time.Millisecond {
			ours, official := newClient(t, withOwnDialer(c, dialTCP)), newOfficialClient(t, c.ClientConfig())
			official.ActiveConnection().Connect()
			putting.Go(func() {
				time.Sleep(age)
				comparison.put(ours, official, age)
			})
		}
		putting.Wait()
		comparison.expectNoFailure()
	})
}

// checkSilencer is a dialer that can keep the answers to checks from a client, whose calls still work.
type checkSilencer struct {
	members []*cluster.Member // Whose answers are affected.
	silent  atomic.Bool
}

func (s *checkSilencer) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := dialTCP(ctx, address)
	if isData := credentials.ClientHandshakeInfoFromContext(ctx).Attributes != nil; err != nil || isData {
		return conn, err
	}
	for _, m := range s.members {
		if strings.HasSuffix(m.Endpoint(), address) {
			return silencedConn{conn, &s.silent}, nil
		}
	}
	return conn, nil
}

type silencedConn struct {
	net.Conn
	silent *atomic.Bool
}

func (c silencedConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.silent.Load() {
			return n, err
		}
	}
}

// keepReading keeps a client from resting, until the context ends.
func keepReading(ctx context.Context, cli *clientv3.Client) {
	for clock.Sleep(ctx, 100*time.Millisecond) {
		_, _ = cli.Get(ctx, "key") // Only the use counts.
	}
}

// comparePutsWithoutChecks silences the checks of some members, and has one client after another make its only Put.
// A second one would not wait, because a slow answer to the first vouches for the leader. It returns one of the clients.
func comparePutsWithoutChecks(t *testing.T, c *cluster.Cluster, members ...*cluster.Member) (ours *clientv3.Client) {
	const warmUp = 8 * time.Second
	silencer, comparison := &checkSilencer{members: members}, putComparison{t: t}
	official := newOfficialClient(t, c.ClientConfig())
	official.ActiveConnection().Connect()
	var running sync.WaitGroup
	for silence := time.Duration(0); silence < 8*time.Second; silence += 330 * time.Millisecond {
		cli := newClient(t, withOwnDialer(c, silencer.dial))
		ours = cli
		running.Go(func() { keepReading(harnessContext(t, warmUp+silence), cli) })
		running.Go(func() {
			time.Sleep(warmUp + silence)
			comparison.put(cli, official, silence)
		})
	}
	time.Sleep(warmUp)
	silencer.silent.Store(true)
	running.Wait()
	comparison.expectNoFailure()
	return ours
}

func TestDistantPutToASuspectLeaderMeetsItsDeadline(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startDistantCluster(t)
		cli := comparePutsWithoutChecks(t, c, leaderOf(t, c))
		doubted := func(m client.Member) bool { return m.State == prober.Suspect || m.State == prober.Unhealthy }
		if members := client.Health(cli); !slices.ContainsFunc(members, doubted) {
			t.Errorf("the test has shown nothing, because the leader is not in doubt: %v", members)
		}
	})
}

func TestDistantPutThatNeedsACheckMeetsItsDeadline(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := startDistantCluster(t)
		cli := comparePutsWithoutChecks(t, c, c.Members()...)
		checksFail := func(w client.Warning) bool { return w.Cause == prober.CauseChecksFail }
		eventually(t, setupTimeout, "the client has noticed that its checks fail", func() bool {
			return slices.ContainsFunc(client.Warnings(cli), checksFail)
		})
	})
}

// A renewal is repeated at another member before a distant one can refuse it. The caller must still learn of the
// refusal, because clientv3 logs in again only when its stream has ended.
func TestDistantKeepAliveStreamEndsWhenItsTokenIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const streams, maxWait = 20, 3 * time.Second
		c := start(t, cluster.Config{Auth: true, EtcdFlags: []string{"--bcrypt-cost=4"}})
		leases := pb.NewLeaseClient(rawDial(t, grpcGatewayStart(t, c).address, nil))
		lease, err := newOfficialClient(t, c.AdminConfig()).Grant(t.Context(), 600)
		must(t, err)
		setClientFaults(t, c, c.Members(), cluster.Fault{Delay: distantRTT / 2})
		time.Sleep(10 * time.Second) // The gateway gets used to the distance.
		for range streams {          // Chance decides each race between the members.
			ctx := metadata.AppendToOutgoingContext(harnessContext(t, setupTimeout), rpctypes.TokenFieldNameGRPC, "expired.1")
			stream, err := leases.LeaseKeepAlive(ctx)
			must(t, err)
			began := time.Now()
			must(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(lease.ID)}))
			_, err = stream.Recv()
			took := time.Since(began)
			if t.Logf("the stream has ended after %v: %v", took, err); !errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) || took > maxWait {
				t.Errorf("want the refusal within %v", maxWait)
			}
		}
	})
}

// putSteadily starts a Put of a new key below "steady/" every 50 ms, and returns their results.
func putSteadily(t *testing.T, cli *clientv3.Client, length, timeout time.Duration) failures {
	const interval = 50 * time.Millisecond
	results := make(failures, length/interval)
	var putting sync.WaitGroup
	for i := range results {
		putting.Go(func() { _, results[i] = cli.Put(harnessContext(t, timeout), fmt.Sprint("steady/", i), "") })
		time.Sleep(interval)
	}
	putting.Wait()
	return results
}

// A client that took its members for distant would not let its writes wait for the next leader.
func TestSlowHandshakesDoNotKeepPutsFromWaitingForALeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const handshake, maxInFlight = 1500 * time.Millisecond, 2
		c := start(t, cluster.Config{})
		for _, m := range c.Members() {
			must(t, m.Etcd().Freeze())
		}
		cli := newClient(t, withOwnDialer(c, dialTCP))
		cli.ActiveConnection().Connect()
		time.Sleep(handshake)
		for _, m := range c.Members() {
			must(t, m.Etcd().Thaw())
		}
		time.Sleep(30 * time.Second)

		crash := time.AfterFunc(2*time.Second, leaderOf(t, c).Etcd().Kill)
		defer crash.Stop()
		puts := putSteadily(t, cli, 6*time.Second, 5*time.Second)
		if t.Logf("%d of %d Puts have failed", puts.count(), len(puts)); puts.count() > maxInFlight {
			t.Errorf("want at most the %d that can be in flight", maxInFlight)
		}
	})
}

// A write that has had the time to wait must not be sent when little of that is left.
func TestPutsThatTimeOutWaitingAreNotAppliedLate(t *testing.T) {
	simulate(t, func(t *testing.T) {
		link := cluster.Fault{Delay: 40 * time.Millisecond}
		c := start(t, cluster.Config{TLS: true})
		setClientFaults(t, c, c.Members(), link)
		cli := newComparedClient(t, c.ClientConfig())
		_, err := cli.Put(t.Context(), "key", "")
		must(t, err)
		go keepReading(harnessContext(t, 5*time.Second), cli)
		time.Sleep(3 * time.Second)

		setClientFaults(t, c, c.Members(), cluster.Fault{Drop: true})
		time.Sleep(800 * time.Millisecond) // Until it has noticed the outage, the client sends writes at once.
		puts := putSteadily(t, cli, time.Second, 500*time.Millisecond)
		setClientFaults(t, c, c.Members(), link)
		time.Sleep(20 * time.Second)
		late, err := leaderOf(t, c).Client().Get(t.Context(), "steady/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		must(t, err)
		if puts.count() != len(puts) || late.Count > 0 {
			t.Errorf("%d of %d Puts have failed and %d were applied, want all and none", puts.count(), len(puts), late.Count)
		}
	})
}

// The leader stays suspect beside followers that seem healthy, because states stand still without a quorum.
func TestCheckAtASuspectLeaderIsNotRepeated(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const rtt, lead = 800 * time.Millisecond, 300 * time.Millisecond
		const limit = 5 * rtt / 2 // The check and the Put take one round trip each.
		c := start(t, cluster.Config{})
		cli := newComparedClient(t, c.ClientConfig())
		_, err := cli.Put(t.Context(), "key", "")
		must(t, err)
		go keepReading(harnessContext(t, 3*time.Second+lead), cli)
		time.Sleep(3 * time.Second)

		slow := cluster.Fault{Delay: rtt / 2}
		must(t, c.SetClientFault(leaderOf(t, c), slow))
		time.Sleep(lead)
		setClientFaults(t, c, c.Members(), slow)
		time.Sleep(1200 * time.Millisecond)
		began := time.Now()
		_, err = cli.Put(harnessContext(t, 10*time.Second), "key", "")
		must(t, err)
		took := time.Since(began)
		if t.Logf("the Put took %v", took); took > limit {
			t.Errorf("want at most %v", limit)
		}
	})
}
