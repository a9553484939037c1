package client_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

// using runs a test in a bubble, which ends well only if no goroutine is left, with a client that
// has settled. The first member leads, and a fourth one is no endpoint.
func using(t *testing.T, test func(*testing.T, *fakemember.Cluster, *clientv3.Client)) {
	usingChanged(t, func(*fakemember.Cluster) {}, test)
}

func usingChanged(t *testing.T, change func(*fakemember.Cluster), test func(*testing.T, *fakemember.Cluster, *clientv3.Client)) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379", "[fe80::1%eth0]:2379", "new:2379")
		defer c.Close()
		change(c)
		cli, err := client.New(clientv3.Config{
			Endpoints: []string{"a:2379", "http://b:2379", "http://[fe80::1%25eth0]:2379"}, Logger: zap.NewNop(),
		}, client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		test(t, c, cli)
		began := time.Now()
		if cli.Close(); time.Since(began) >= time.Second {
			t.Errorf("closing took %v", time.Since(began))
		}
	})
}

func TestHealth(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		health := client.Health(cli)
		if len(health) != 3 {
			t.Fatalf("%v, want three members", health)
		}
		for _, m := range health {
			if m.State != "healthy" || m.Leads != (m.Endpoint == "a:2379") {
				t.Errorf("%+v, want all healthy, and a to lead", m)
			}
		}
	})
}

// Whatever is on a member that has lost its quorum goes on elsewhere.
func TestMemberWithoutQuorum(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		ended := make(chan error, 3)
		for range 3 { // one at each member
			stream, err := pb.NewWatchClient(cli.ActiveConnection()).Watch(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				_, err := stream.Recv()
				ended <- err
			}()
		}
		time.Sleep(1100 * time.Millisecond) // between two rounds
		for i := range 200 {
			// A Get that is repeated at a second lost member waits longer there, so they are lost in turn.
			if i == 10 || i == 100 {
				c.Set(func() { c.Members[1].Lost, c.Members[2].Lost = true, i == 100 })
			}
			began := time.Now()
			// Any member answers a serializable Get. A round begins every 250 ms, and takes 100.
			if _, err := cli.Get(t.Context(), "k", clientv3.WithSerializable()); err != nil || time.Since(began) > 350*time.Millisecond {
				t.Errorf("a Get took %v (%v)", time.Since(began), err)
			}
			if _, err := cli.Put(t.Context(), "k", "v"); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(time.Second)
		if n := c.Members[0].Requests("Put"); n != 200 {
			t.Errorf("%d of 200 Puts at the leader", n)
		}
		c.Set(func() { c.Members[0].Lost = true }) // nobody is better off: the third stream stays
		time.Sleep(time.Second)
		if len(ended) != 2 {
			t.Fatalf("%d streams ended, want two", len(ended))
		}
		for range 2 {
			if err := <-ended; !strings.Contains(err.Error(), "no answer to a quorum check") {
				t.Errorf("a stream ended with %v, want to read why", err)
			}
		}
	})
}

// What the client knows of its members outlasts a change of endpoints.
func TestNewEndpointsWhileAMemberIsLost(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		c.Set(func() { c.Members[1].Lost = true })
		time.Sleep(time.Second)
		cli.SetEndpoints("a:2379", "b:2379", "new:2379")
		synctest.Wait()
		for i := range 20 {
			if i == 10 {
				c.Elect(c.Members[3])
				expectGet(t, cli, 0) // Its response has the new term.
				time.Sleep(time.Second)
			}
			began := time.Now()
			if _, err := cli.Put(t.Context(), "k", "v"); err != nil || time.Since(began) > 0 {
				t.Errorf("a Put took %v (%v)", time.Since(began), err)
			}
		}
		if n := c.Members[3].Requests("Put"); n != 10 {
			t.Errorf("%d Puts at the new endpoint, want those since it leads", n)
		}
	})
}

// Writes wait for the connection to a leader that others reach, and then go through a follower.
func TestWriteWithoutAConnectionToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379")
		defer c.Close()
		leader := make(chan net.Conn, 1)
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			if err == nil && address == "a:2379" && credentials.ClientHandshakeInfoFromContext(ctx).Attributes != nil { // not for checks
				leader <- conn
			}
			return conn, err
		}
		cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379"}, Logger: zap.NewNop()}, client.WithDialer(dial))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		time.Sleep(2 * time.Second)
		c.Set(func() { c.Members[0].Unreachable = true })
		(<-leader).Close()
		synctest.Wait()
		began := time.Now()
		_, err = cli.Put(t.Context(), "k", "v")
		if took := time.Since(began); err != nil || took != time.Second || c.Members[1].Requests("Put") != 1 {
			t.Errorf("the Put took %v (%v), want 1 s, and b to get it", took, err)
		}
	})
}

func TestWriteIsNeverSentTwice(t *testing.T) {
	for _, answer := range []error{
		status.Error(codes.DeadlineExceeded, "context deadline exceeded"), // etcd says so of writes that raft has
		status.Error(codes.Canceled, "context canceled"),
		rpctypes.ErrGRPCTimeout,
	} {
		t.Run(answer.Error(), func(t *testing.T) {
			using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
				c.Set(func() { c.Members[0].Writes = answer })
				_, err := cli.Put(t.Context(), "k", "v")
				if !errors.Is(err, rpctypes.ErrTimeout) || !client.OutcomeUnknown(err) {
					t.Errorf("%v, want a timeout of unknown outcome", err)
				}
				if n := c.Members[0].Requests("Put"); n != 1 {
					t.Errorf("sent %d times", n)
				}
			})
		})
	}
}

func TestWriteAtAnEjectedMemberIsNotResent(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		c.Set(func() { c.Members[0].Deaf = true }) // It passes its checks until it has the write.
		time.AfterFunc(time.Second, func() {
			c.Set(func() { c.Members[0].Lost, c.Members[0].Unreachable = true, true })
			c.Elect(c.Members[1])
		})
		if _, err := cli.Put(t.Context(), "k", "v"); !client.OutcomeUnknown(err) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
		if sent, _ := c.Puts(); sent != 1 {
			t.Errorf("the Put was sent %d times", sent)
		}
	})
}

// While the leadership is handed over raft refuses writes.
func TestWriteOutlastsAHandover(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		c.Set(func() { c.Members[0].Writes = status.Error(codes.Unknown, "raft proposal dropped") })
		time.AfterFunc(100*time.Millisecond, func() { c.Set(func() { c.Members[0].Writes = nil }) })
		if _, err := cli.Put(t.Context(), "k", "v"); err != nil {
			t.Error(err)
		}
	})
}

// A healthy member may still apply a write from the previous term, and otherwise ends it with its own timeout.
func TestNewLeaderEndsNoWrite(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		c.Set(func() {
			for _, m := range c.Members {
				m.Deaf = true
			}
		})
		ended := make(chan error, 1)
		go func() {
			_, err := cli.Put(t.Context(), "k", "v")
			ended <- err
		}()
		time.Sleep(10 * time.Second)
		if len(ended) > 0 {
			t.Fatal("the Put has ended although there is no new leader")
		}
		c.Elect(c.Members[1])
		if time.Sleep(10 * time.Second); len(ended) > 0 {
			t.Fatal("the Put has ended although it may still be applied")
		}
		c.Set(func() { c.Members[0].Deaf = false })
		if err := <-ended; err != nil {
			t.Errorf("the Put ended with %v", err)
		}
	})
}

// Streams leave a member that is no endpoint any more.
func TestRemovedEndpoint(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		if _, err := cli.KeepAlive(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		endpoints := cli.Endpoints()
		at := slices.IndexFunc(c.Members, func(m *fakemember.Member) bool { return m.Requests("LeaseKeepAlive") > 0 })
		cli.SetEndpoints(slices.Delete(slices.Clone(endpoints), at, at+1)...)
		time.Sleep(3 * time.Second)
		for i, m := range c.Members {
			if i != at && m.Requests("LeaseKeepAlive") > 0 {
				return
			}
		}
		t.Error("the keepalive stream is still there")
	})
}

// A lease lives on at the old endpoints while nobody reaches the new ones.
func TestNewEndpointsThatNobodyReaches(t *testing.T) {
	using(t, func(t *testing.T, c *fakemember.Cluster, cli *clientv3.Client) {
		renewed, err := cli.KeepAlive(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		<-renewed
		cli.SetEndpoints("nowhere:2379")
		for end := time.After(20 * time.Second); ; {
			select {
			case _, ok := <-renewed:
				if !ok {
					t.Fatal("the lease is lost")
				}
			case <-end:
				return
			}
		}
	})
}

// stuck is a connection that takes for ever to close.
type stuck struct {
	net.Conn
	free chan struct{}
}

func (s stuck) Close() error {
	<-s.free
	return s.Conn.Close()
}

func TestConnectionThatDoesNotCloseHoldsNobodyUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379", "c:2379")
		defer c.Close()
		free := make(chan struct{})
		c.Members[1].Wrap = func(conn net.Conn) net.Conn { return stuck{conn, free} }
		cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379", "c:2379"}, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer cli.Close()
		defer close(free)
		client.Changes(t.Context(), cli) // An idle client would hardly check.
		time.Sleep(time.Second)
		for _, lost := range c.Members[1:] {
			c.Set(func() { lost.Lost = true })
			time.Sleep(time.Second)
		}
		for range 200 { // more than one batch per member
			began := time.Now()
			if _, err := cli.Get(t.Context(), "k", clientv3.WithSerializable()); err != nil || time.Since(began) > 0 {
				t.Errorf("a Get took %v (%v) although b and c are known to be lost", time.Since(began), err)
			}
		}
	})
}

// frozen is a connection to a member that no longer reads.
type frozen struct {
	net.Conn
	full chan struct{}
	done chan struct{}
}

func (f *frozen) Write(b []byte) (int, error) {
	select {
	case <-f.full:
		<-f.done
		return 0, net.ErrClosed
	default:
		return f.Conn.Write(b)
	}
}

func (f *frozen) Close() error {
	select {
	case <-f.done:
	default:
		close(f.done)
	}
	return f.Conn.Close()
}

// gRPC alone takes 5 s for each connection.
func TestCloseWithFrozenMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379")
		defer c.Close()
		full := make(chan struct{})
		for _, m := range c.Members {
			m.Wrap = func(conn net.Conn) net.Conn { return &frozen{conn, full, make(chan struct{})} }
		}
		cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379"}, Logger: zap.NewNop()}, client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		close(full)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := cli.Get(ctx, "k"); err == nil || time.Since(began) > time.Second {
			t.Errorf("a Get with a second to live ended after %v (%v) at frozen members", time.Since(began), err)
		}
		began = time.Now()
		if cli.Close(); time.Since(began) >= time.Second {
			t.Errorf("closing took %v", time.Since(began))
		}
	})
}

// distant is a connection to another region.
type distant struct{ net.Conn }

func (d distant) Read(b []byte) (int, error) {
	time.Sleep(20 * time.Millisecond)
	return d.Conn.Read(b)
}

func TestNearestMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakemember.New("a:2379", "b:2379", "c:2379")
		defer c.Close()
		for _, i := range []int{0, 2} {
			c.Members[i].Wrap = func(conn net.Conn) net.Conn { return distant{conn} }
		}
		cli, err := client.New(clientv3.Config{Endpoints: []string{"a:2379", "b:2379", "c:2379"}, Logger: zap.NewNop()}, client.WithDialer(c.Dial), client.WithNearest())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { cli.Close(); time.Sleep(time.Second) }() // in which the last reads end
		time.Sleep(1100 * time.Millisecond)
		began := time.Now()
		for range 200 { // more than one batch per member
			if _, err := cli.Get(t.Context(), "k", clientv3.WithSerializable()); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("200 serializable Gets took %v, want all from b, which is near", took)
		}
	})
}
