package client_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/picker"
)

// dataPath is a dialer whose data connections can be refused or paused, while checks keep working.
type dataPath struct {
	cluster *fakemember.Cluster

	mu      sync.Mutex
	log     strings.Builder
	refusal error // New data connections fail with it, unless it is nil.
	gate    *gate // New connections get this one.
	conns   map[string]net.Conn
}

var errExpired = errors.New("remote error: tls: expired certificate")

// gate holds back what the client would read.
type gate struct{ closed atomic.Pointer[chan struct{}] }

func (g *gate) close() { g.closed.Store(new(make(chan struct{}))) }
func (g *gate) open()  { close(*g.closed.Swap(nil)) }

type gatedConn struct {
	net.Conn
	gate  *gate
	ended context.Context
	end   context.CancelFunc
}

func (c gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if closed := c.gate.closed.Load(); closed != nil {
		select {
		case <-*closed:
		case <-c.ended.Done():
			return 0, net.ErrClosed
		}
	}
	return n, err
}

func (c gatedConn) Close() error {
	c.end()
	return c.Conn.Close()
}

func (p *dataPath) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.cluster.Dial(ctx, address)
	if isData := credentials.ClientHandshakeInfoFromContext(ctx).Attributes != nil; err != nil || !isData {
		return conn, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusal != nil {
		conn.Close()
		return nil, p.refusal
	}
	gated := gatedConn{Conn: conn, gate: p.gate}
	gated.ended, gated.end = context.WithCancel(context.Background())
	p.conns[address] = gated
	return gated, nil
}

func (p *dataPath) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// Write takes the client's log.
func (p *dataPath) Write(line []byte) (int, error) {
	p.change(func() { p.log.Write(line) })
	return len(line), nil
}

func (p *dataPath) hasLogged(text string) (found bool) {
	p.change(func() { found = strings.Contains(p.log.String(), text) })
	return found
}

func onDataPath(t *testing.T, endpoints []string, test func(*testing.T, *dataPath, *clientv3.Client)) {
	synctest.Test(t, func(t *testing.T) {
		p := &dataPath{cluster: fakemember.New(endpoints...), gate: &gate{}, conns: map[string]net.Conn{}}
		defer p.cluster.Close()
		cli, err := client.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()}, client.WithDialer(p.dial), client.WithLogger(slog.New(slog.NewTextHandler(p, nil))))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { cli.Close(); time.Sleep(time.Second) }()
		time.Sleep(2 * time.Second)
		test(t, p, cli)
	})
}

var threeMembers = []string{"a:2379", "b:2379", "c:2379"}

func TestEjectionKeepsAConnectionThatCannotBeMadeAgain(t *testing.T) {
	onDataPath(t, threeMembers, func(t *testing.T, p *dataPath, cli *clientv3.Client) {
		c := p.cluster
		p.change(func() { p.refusal = errExpired })
		for _, follower := range c.Members[1:] {
			c.Set(func() { follower.Lost = true })
			time.Sleep(2 * time.Second)
			c.Set(func() { follower.Lost = false })
			time.Sleep(2 * time.Second)
		}
		c.Members[0].Stop()
		c.Elect(c.Members[1])
		if err := putWithin(t, cli, 3*time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestMemberThatOnlyChecksReachIsReported(t *testing.T) {
	onDataPath(t, threeMembers, func(t *testing.T, p *dataPath, cli *clientv3.Client) {
		p.change(func() { p.refusal = errExpired; p.conns["b:2379"].Close() })
		time.Sleep(4 * time.Second)
		b, warnings := client.Health(cli)[1], client.Warnings(cli)
		if b.State != "unhealthy" || !strings.Contains(b.Reason, "has expired") || len(warnings) != 1 || warnings[0].Cause != picker.CauseCannotConnect {
			t.Errorf("%+v and the warnings %v, want both to name the certificate", b, warnings)
		}
		p.change(func() { p.refusal = nil })
		if time.Sleep(2 * time.Second); client.Health(cli)[1].State != "healthy" || len(client.Warnings(cli)) > 0 {
			t.Errorf("after the repair: %v, %v", client.Health(cli), client.Warnings(cli))
		}
	})
}

func TestWriteWaitsWhileNoConnectionAnswers(t *testing.T) {
	for _, endpoints := range [][]string{threeMembers[:1], threeMembers} {
		onDataPath(t, endpoints, func(t *testing.T, p *dataPath, cli *clientv3.Client) {
			p.gate.close()
			time.AfterFunc(time.Minute, p.gate.open)
			if err := putWithin(t, cli, 2*time.Minute); err != nil {
				t.Errorf("%d members: %v", len(endpoints), err)
			}
		})
	}
}

func TestDeadConnectionIsReplacedBeforeItIsClosed(t *testing.T) {
	for _, recovers := range []bool{true, false} {
		onDataPath(t, threeMembers[:1], func(t *testing.T, p *dataPath, cli *clientv3.Client) {
			dead := p.gate
			p.change(func() { p.gate = &gate{} })
			dead.close()
			write := make(chan error)
			go func() { write <- putWithin(t, cli, time.Minute) }()
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			if _, err := cli.Get(ctx, "key"); err != nil {
				t.Errorf("the read has not left the connection: %v", err)
			}
			if time.Sleep(2 * time.Second); recovers {
				dead.open()
			}
			if err := <-write; (err == nil) != recovers || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the connection recovers: %t, and the write ends with %v", recovers, err)
			}
		})
	}
}

// clientv3 keeps its connections when its context ends, and a balancer does not learn of that context.
func TestOnlyCloseEndsTheChecks(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		ctx, cancel := context.WithCancel(t.Context())
		cli := n.connect(t, clientv3.Config{Context: ctx})
		checksInAMinute := func() int {
			time.Sleep(time.Second)
			before := n.Members[0].Requests("Range")
			time.Sleep(time.Minute)
			return n.Members[0].Requests("Range") - before
		}
		if cancel(); checksInAMinute() == 0 {
			t.Error("the end of the context has ended the checks, so docs/client.md is outdated")
		}
		if cli.Close(); checksInAMinute() > 0 {
			t.Error("the checks go on after Close")
		}
	})
}
