// Package member is for the simulation, and runs an unmodified etcd server in a testing/synctest bubble, on sockets
// that are given to it. It serves its metrics on a port of their own.
package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/wal"

	"github.com/quorumwise/quorumwise/e2e/internal/virtual"
)

// adaptEtcd changes etcd's package variables. It is no init function, because a test program that imports this package
// may also be started as a real member.
var adaptEtcd = sync.OnceFunc(func() {
	sizeStorage()
	stopResyncLoop()
})

// By default a member allocates 128 MB for its log. The map of the database stays large enough never to grow,
// because that would wait under a mutex for a snapshot that is being sent, and so stop virtual time.
func sizeStorage() { wal.SegmentSizeBytes, backend.InitialMmapSize = 4<<20, 1<<30 }

// Host is what a member gets from the machine that it runs on.
type Host struct {
	Sockets virtual.Sockets
	Log     io.Writer
	Killed  <-chan struct{}

	// AwaitThaw returns when the process is not frozen.
	AwaitThaw func()
	// Sync returns when the disk would have finished a sync.
	Sync func()
	// Note adds a line to the timeline.
	Note func(text string)
}

type member struct {
	Host
	flags   *embed.Config
	server  *etcdserver.EtcdServer
	metrics *metrics
	tasks   sync.WaitGroup
}

// Run runs a member with the flags of the etcd command. It returns when ctx has ended and the member has stopped
// in an orderly way, when it is killed, or when it has been removed from its cluster.
func Run(ctx context.Context, host Host, args []string) (err error) {
	adaptEtcd()
	m := &member{Host: host}
	if m.flags, err = parseFlags(args); err != nil {
		return err
	}
	clientURL := m.flags.ListenClientUrls[0]
	var listeners []net.Listener
	for _, address := range []string{clientURL.Host, m.flags.ListenPeerUrls[0].Host, net.JoinHostPort(clientURL.Hostname(), strconv.Itoa(virtual.MetricsPort))} {
		lis, err := host.Sockets.Listen(address)
		if err != nil {
			return err
		}
		defer lis.Close()
		listeners = append(listeners, lis)
	}
	if err := m.newServer(ctx); err != nil {
		return err
	}
	m.serve(ctx, listeners[0], listeners[1], listeners[2])
	return nil
}

func (m *member) newServer(ctx context.Context) error {
	cfg, err := serverConfig(m.flags, m.Log)
	if err != nil {
		return err
	}
	if !cfg.NewCluster && !wal.Exist(cfg.WALDir()) {
		if err := m.prepareToJoin(ctx, cfg); err != nil {
			return fmt.Errorf("join the cluster: %w", err)
		}
	}
	etcdGlobals.Lock()
	m.server, err = etcdserver.NewServer(cfg)
	etcdGlobals.Unlock()
	if err != nil {
		return err
	}
	m.metrics = newMetrics(m.server)
	time.Sleep(time.Microsecond) // The first dials of its peers have failed, and nothing of the server runs.
	m.replaceDialers()
	m.replaceDisk()
	return nil
}

func (m *member) serve(ctx context.Context, clientListener, peerListener, metricsListener net.Listener) {
	defer m.tasks.Wait()
	defer m.closePeerConnections()
	tick := m.replaceTicker()
	m.server.Start()
	m.tasks.Go(tick)
	m.tasks.Go(m.catchUpWatchers)
	m.tasks.Go(m.noteElections)
	defer m.serveHTTP(peerListener, etcdhttp.NewPeerHandler(m.server.Logger(), m.server)).Close()
	defer m.serveHTTP(metricsListener, m.metrics.handler()).Close()

	clients := m.serveClientPort(clientListener)
	select {
	case <-ctx.Done():
		m.shutDown(clients)
	case <-m.Killed:
	case <-m.server.StopNotify():
	}
	if m.hasJoined() {
		clients.close()
	}
	m.server.HardStop()
	clients.close()
}

func (m *member) hasJoined() bool {
	select {
	case <-m.server.ReadyNotify():
		return true
	default:
		return false
	}
}

func (m *member) serveHTTP(lis net.Listener, handler http.Handler) *http.Server {
	server := &http.Server{Handler: handler, ErrorLog: log.New(m.Log, "", 0)}
	m.tasks.Go(func() {
		if err := server.Serve(lis); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			fmt.Fprintln(m.Log, err)
		}
	})
	return server
}

// shutDown does what etcd does after a signal: it gives calls without TLS time to end, and then hands over the
// leadership.
func (m *member) shutDown(clients *clientPort) {
	if !m.hasJoined() {
		return
	}
	drained := make(chan struct{})
	m.tasks.Go(func() {
		defer close(drained)
		clients.drain()
	})
	select {
	case <-drained:
	case <-time.After(m.server.Cfg.ReqTimeout()):
	case <-m.Killed:
		return
	}
	clients.close()
	m.server.Stop()
}

func (m *member) noteElections() {
	for {
		select {
		case <-m.server.LeaderChangedNotify():
			if m.server.Leader() == m.server.MemberID() {
				m.Note("becomes the leader")
			}
		case <-m.server.StoppingNotify():
			return
		}
	}
}
