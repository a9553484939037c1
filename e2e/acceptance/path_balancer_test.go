//go:build acceptance

package acceptance

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// pathBalancer is a round-robin load balancer. Unlike that of [cluster.Balancer], it can close, lead
// to another cluster, and terminate TLS.
type pathBalancer struct {
	address     string
	front, back *tls.Config // They are nil unless it terminates TLS.
}

// newPathBalancer takes an address that the cluster's certificates name and no member advertises.
func newPathBalancer(t *testing.T, c *cluster.Cluster) *pathBalancer {
	address, err := c.Network().Listen(cluster.ClientHost, cluster.ClientPort)
	must(t, err)
	return &pathBalancer{address: address}
}

// open leads connections to the cluster. The result closes the listener and all connections.
func (b *pathBalancer) open(t *testing.T, c *cluster.Cluster) (stop func()) {
	return b.openTo(t, c.AdminConfig().Endpoints...)
}

// openTo is like open, for the given addresses.
func (b *pathBalancer) openTo(t *testing.T, backends ...string) (stop func()) {
	listener, err := listenTCP(b.address)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; ; i++ {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { b.forward(ctx, conn, backends[i%len(backends)]) })
		}
	})
	stop = func() {
		listener.Close()
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (b *pathBalancer) forward(ctx context.Context, near net.Conn, backend string) {
	far, err := dialTCP(ctx, backend)
	if err != nil {
		near.Close()
		return
	}
	if b.front != nil {
		near, far = handshake(ctx, tls.Server(near, b.front)), handshake(ctx, tls.Client(far, b.back))
	}
	ctx, cancel := context.WithCancel(ctx)
	var copies sync.WaitGroup
	copies.Go(func() { io.Copy(far, near); cancel() })
	copies.Go(func() { io.Copy(near, far); cancel() })
	<-ctx.Done()
	near.Close()
	far.Close()
	copies.Wait()
}

// handshake keeps a reader and a writer from waiting for each other's handshake under a mutex, which would stop
// virtual time. If it fails, so do they.
func handshake(ctx context.Context, conn *tls.Conn) net.Conn {
	_ = conn.HandshakeContext(ctx)
	return conn
}

// terminateTLS makes the load balancer accept any client, and connect to etcd as [cluster.AppUser].
func (b *pathBalancer) terminateTLS(t *testing.T, c *cluster.Cluster) {
	own, err := c.IssueCert(cluster.AppUser)
	must(t, err)
	b.back, err = own.Config()
	must(t, err)
	b.front, err = c.Members()[0].Certs().Config()
	must(t, err)
	b.front.NextProtos, b.back.NextProtos, b.back.ServerName = []string{"h2"}, []string{"h2"}, c.Name()
}
