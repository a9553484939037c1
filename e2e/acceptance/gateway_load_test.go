//go:build acceptance

package acceptance

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// These loads keep hundreds of megabytes in flight. Each must go as well through the gateway as on direct connections.

const (
	// loadTimeout is far longer than any of these loads takes.
	loadTimeout = 3 * time.Minute
	// listedPrefix begins the keys that the loads list. Each has a value of listedValueBytes.
	listedPrefix     = "listed/"
	listedValueBytes = 100_000
	listedKeysPerMB  = 1_000_000 / listedValueBytes
)

func listedKey(i int) string { return fmt.Sprintf("%s%04d", listedPrefix, i) }

// storeListedKeys writes the keys of a list of the given size.
func storeListedKeys(t *testing.T, c *cluster.Cluster, megabytes int) {
	t.Helper()
	for i := range megabytes * listedKeysPerMB {
		storeValue(t, c, listedKey(i), listedValueBytes)
	}
}

// listRequestOf asks for so many megabytes of the listed keys.
func listRequestOf(megabytes int) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(listedKey(0)), RangeEnd: []byte(listedKey(megabytes * listedKeysPerMB))}
}

// listKeys reads the listed keys with the numbers from first up to end, and fails if one is missing.
func listKeys(ctx context.Context, cli *clientv3.Client, first, end int, options ...clientv3.OpOption) error {
	response, err := cli.Get(ctx, listedKey(first), append(options, clientv3.WithRange(listedKey(end)))...)
	if err != nil {
		return err
	}
	if len(response.Kvs) != end-first {
		return fmt.Errorf("the list has %d keys, want %d", len(response.Kvs), end-first)
	}
	return nil
}

// pacer is one direction of a link, on which the connections take turns. The zero value has no limit.
type pacer struct {
	bytesPerSecond int

	mu        sync.Mutex
	busyUntil time.Time
}

// occupy reserves the link after all earlier reservations, and returns the time until this one ends.
func (p *pacer) occupy(length time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := max(0, time.Until(p.busyUntil)) + length
	p.busyUntil = time.Now().Add(wait)
	return wait
}

// carry waits until so many bytes have crossed the link.
func (p *pacer) carry(size int) {
	var length time.Duration
	if p.bytesPerSecond > 0 {
		length = time.Duration(size) * time.Second / time.Duration(p.bytesPerSecond)
	}
	time.Sleep(p.occupy(length))
}

// clientLink is the network between some clients and their server, whether that is the gateway or a member.
type clientLink struct {
	download, upload pacer
	dials            atomic.Int64
}

func linkWithDownloadRate(bytesPerSecond int) *clientLink {
	return &clientLink{download: pacer{bytesPerSecond: bytesPerSecond}}
}

func (l *clientLink) dial(ctx context.Context, address string) (net.Conn, error) {
	l.dials.Add(1)
	conn, err := dialTCP(ctx, address)
	if err != nil {
		return nil, err
	}
	return pacedConn{conn, l}, nil
}

// pacedConn is a connection on a [clientLink].
type pacedConn struct {
	net.Conn
	link *clientLink
}

// pacedTurnBytes is how much a connection may transfer in one turn.
const pacedTurnBytes = 16 << 10

// Read implements net.Conn.
func (c pacedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), pacedTurnBytes)])
	c.link.download.carry(n)
	return n, err
}

// Write implements net.Conn.
func (c pacedConn) Write(p []byte) (int, error) {
	c.link.upload.carry(len(p))
	return c.Conn.Write(p)
}

// loadRun is one run of a load against one server. It counts the calls that fail and the clients that reconnect.
type loadRun struct {
	t       *testing.T
	cluster *cluster.Cluster
	address string
	ctx     context.Context
	calls   sync.WaitGroup
	// clients is the number of gRPC clients on each link.
	clients map[*clientLink]int64

	mu       sync.Mutex
	failures []error
}

// connect returns an official client whose connection is established.
func (r *loadRun) connect(link *clientLink) *clientv3.Client {
	r.t.Helper()
	r.clients[link]++
	cli := newOfficialClient(r.t, clientv3.Config{
		Endpoints:   []string{r.address},
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(link.dial)},
	})
	must(r.t, errorOf(cli.Get(r.ctx, "missing")))
	return cli
}

func (r *loadRun) connectMany(count int, link *clientLink) (fleet []*clientv3.Client) {
	r.t.Helper()
	for range count {
		fleet = append(fleet, r.connect(link))
	}
	return fleet
}

// begin runs a call in the background, and records its failure.
func (r *loadRun) begin(name string, call func() error) {
	r.calls.Go(func() {
		err := call()
		if err == nil {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.failures = append(r.failures, fmt.Errorf("%s: %w", name, err))
	})
}

func (r *loadRun) beginList(cli *clientv3.Client, megabytes int) {
	r.begin("list", func() error { return listKeys(r.ctx, cli, 0, megabytes*listedKeysPerMB) })
}

// secondsUntilDone waits for all calls.
func (r *loadRun) secondsUntilDone() float64 {
	began := time.Now()
	r.calls.Wait()
	return time.Since(began).Seconds()
}

// expectNoLoss waits for all calls, and fails the test if one has failed or a client has lost its connection.
func (r *loadRun) expectNoLoss(route string) {
	r.t.Helper()
	r.calls.Wait()
	if len(r.failures) > 0 {
		r.t.Errorf("%s: %d calls have failed, the first with: %v", route, len(r.failures), r.failures[0])
	}
	var reconnects int64
	for link, clients := range r.clients {
		reconnects += link.dials.Load() - clients
	}
	if reconnects > 0 {
		r.t.Errorf("%s: the clients have reconnected %d times", route, reconnects)
	}
}

// comparedLoad is a load that runs once on direct connections, and once through a gateway with default settings.
type comparedLoad struct {
	listedMegabytes int
	// run starts the calls, and returns their cost, of which less is better. The unit says what that is.
	run  func(*loadRun) (cost float64)
	unit string
}

// expectAsGoodAsDirect requires that neither run loses anything. In virtual time, it also compares their costs.
func (l comparedLoad) expectAsGoodAsDirect(t *testing.T) {
	// The simulated network adds a random latency to each hop, which the tolerances cover.
	const relativeTolerance, absoluteTolerance = 1.05, 0.01
	c := start(t, cluster.Config{Members: 1})
	storeListedKeys(t, c, l.listedMegabytes)
	direct := l.runAt(t, c, "direct", strings.TrimPrefix(c.Endpoints()[0], "http://"))
	forwarded := l.runAt(t, c, "gateway", grpcGatewayStart(t, c).address)
	t.Logf("%s: %.3f directly, and %.3f through the gateway", l.unit, direct, forwarded)
	if bubble != nil && forwarded > direct*relativeTolerance+absoluteTolerance {
		t.Error("the gateway is worse than a direct connection")
	}
}

func (l comparedLoad) runAt(t *testing.T, c *cluster.Cluster, route, address string) (cost float64) {
	r := &loadRun{t: t, cluster: c, address: address, ctx: harnessContext(t, loadTimeout), clients: map[*clientLink]int64{}}
	cost = l.run(r)
	r.expectNoLoss(route)
	return cost
}

func TestWatchersOnANarrowLinkKeepTheirConnections(t *testing.T) {
	skipIfShort(t)
	const watchers, latecomers, eventBytes, bitsPerSecond = 800, 20, 400_000, 100_000_000
	simulate(t, comparedLoad{unit: "seconds until all have the event", run: func(r *loadRun) float64 {
		link := linkWithDownloadRate(bitsPerSecond / 8)
		key := "watched at " + r.address // The watchers of the other run are still connected.
		for range watchers {
			events := r.connect(link).Watch(r.ctx, key, clientv3.WithCreatedNotify())
			<-events
			r.begin("watch", func() error { return receiveOneEvent(events) })
		}
		late := r.connectMany(latecomers, link)
		storeValue(r.t, r.cluster, key, eventBytes)
		time.Sleep(time.Second)
		for _, cli := range late {
			r.begin("watch from history", func() error { return receiveOneEvent(cli.Watch(r.ctx, key, clientv3.WithRev(1))) })
		}
		return r.secondsUntilDone()
	}}.expectAsGoodAsDirect)
}

func receiveOneEvent(events clientv3.WatchChan) error {
	response := <-events
	if len(response.Events) != 1 {
		return fmt.Errorf("got %d events and the error %v", len(response.Events), response.Err())
	}
	return nil
}

func TestStallOfTheClientsNetworkFailsNoListOrWrite(t *testing.T) {
	skipIfShort(t)
	const clients, megabytes, bitsPerSecond, stall = 30, 10, 400_000_000, time.Second
	simulate(t, comparedLoad{listedMegabytes: megabytes, unit: "seconds from the stall to the last response", run: func(r *loadRun) float64 {
		link := linkWithDownloadRate(bitsPerSecond / 8)
		fleet := r.connectMany(clients, link)
		for _, cli := range fleet {
			r.beginList(cli, megabytes)
		}
		time.Sleep(time.Second)
		link.download.occupy(stall)
		for _, cli := range fleet {
			r.begin("write", func() error { return errorOf(cli.Put(r.ctx, "written", "")) })
		}
		return r.secondsUntilDone()
	}}.expectAsGoodAsDirect)
}

func TestPausedProcessesKeepTheirListsAndWaitingLocks(t *testing.T) {
	skipIfShort(t)
	const processes, listsEach, megabytes, pause = 7, 7, 5, 10 * time.Second
	simulate(t, comparedLoad{listedMegabytes: megabytes, unit: "seconds from the end of the pause to the last lock", run: func(r *loadRun) float64 {
		holder := r.connect(new(clientLink))
		release, err := takeLock(r.ctx, holder)
		must(r.t, err)
		link := linkWithDownloadRate(1_000_000_000)
		paused := r.connectMany(processes, link)
		for _, cli := range paused {
			r.begin("lock", func() error {
				release, err := takeLock(r.ctx, cli)
				if err != nil {
					return err
				}
				return release()
			})
		}
		time.Sleep(time.Second)

		link.download.occupy(pause)
		for _, cli := range paused {
			for range listsEach {
				r.beginList(cli, megabytes)
			}
		}
		time.Sleep(pause / 2)
		r.beginList(holder, megabytes)
		time.Sleep(pause / 2)
		r.begin("unlock", release)
		return r.secondsUntilDone()
	}}.expectAsGoodAsDirect)
}

// takeLock waits in the Lock RPC, with a lease that outlasts the load.
func takeLock(ctx context.Context, cli *clientv3.Client) (release func() error, err error) {
	lease, err := cli.Grant(ctx, int64(loadTimeout.Seconds()))
	if err != nil {
		return nil, err
	}
	locks := v3lockpb.NewLockClient(cli.ActiveConnection())
	held, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: int64(lease.ID)})
	if err != nil {
		return nil, err
	}
	return func() error { return errorOf(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key})) }, nil
}

// HTTP/1 has no flow control but that of the kernel's socket buffers, so this test is not simulated.
func TestSlowJSONClientsGetTheirWholeLists(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const clients, megabytes = 20, 5
	comparedLoad{listedMegabytes: megabytes, unit: "seconds until all have their list", run: func(r *loadRun) float64 {
		transport := &http.Transport{DialContext: dialWithSmallBuffer, DisableKeepAlives: true, DisableCompression: true}
		for range clients {
			r.begin("list", func() error {
				response, err := postJSONList(r.ctx, transport, "http://"+r.address, megabytes)
				if err != nil {
					return err
				}
				return readJSONList(response, megabytes, time.Second)
			})
		}
		return r.secondsUntilDone()
	}}.expectAsGoodAsDirect(t)
}

// dialWithSmallBuffer keeps the client's kernel from taking in a whole list, as it would on loopback.
func dialWithSmallBuffer(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := dialTCP(ctx, address)
	if err != nil {
		return nil, err
	}
	return conn, conn.(*net.TCPConn).SetReadBuffer(128 << 10)
}

// postJSONList returns when the headers of the response have arrived.
func postJSONList(ctx context.Context, transport *http.Transport, origin string, megabytes int) (*http.Response, error) {
	list := listRequestOf(megabytes)
	body, err := json.Marshal(map[string][]byte{"key": list.Key, "range_end": list.RangeEnd})
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, origin+"/v3/kv/range", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return transport.RoundTrip(request)
}

// readJSONList pauses after each megabyte, and fails unless the response is a complete list.
func readJSONList(response *http.Response, megabytes int, pause time.Duration) error {
	defer response.Body.Close()
	var size int64
	for {
		n, err := io.CopyN(io.Discard, response.Body, 1_000_000)
		size += n
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		time.Sleep(pause)
	}
	if response.StatusCode != http.StatusOK || size < int64(megabytes)*1_000_000 {
		return fmt.Errorf("got %s with %d bytes", response.Status, size)
	}
	return nil
}

// A long RTT slows a download through its window, for which the rate of each client's link stands here.
func TestDistantDownloadsDelayNoNeighbour(t *testing.T) {
	skipIfShort(t)
	const clients, megabytes, bytesPerSecond = 50, 5, 600_000
	simulate(t, comparedLoad{listedMegabytes: megabytes, unit: "seconds for the neighbour's read", run: func(r *loadRun) float64 {
		neighbour := r.connect(new(clientLink))
		for range clients {
			r.beginList(r.connect(linkWithDownloadRate(bytesPerSecond)), megabytes)
		}
		time.Sleep(time.Second)
		began := time.Now()
		must(r.t, listKeys(r.ctx, neighbour, 0, 1))
		return time.Since(began).Seconds()
	}}.expectAsGoodAsDirect)
}

func TestSlowWritersAreNotRefusedBesideFastOnes(t *testing.T) {
	skipIfShort(t)
	const slowWriters, fastClients, fastUploadsEach, valueBytes, slowBytesPerSecond = 64, 4, 300, 1_000_000, 100_000
	simulate(t, comparedLoad{unit: "seconds until all have written", run: func(r *loadRun) float64 {
		put := putOfSize("written", valueBytes)
		for range slowWriters {
			cli := r.connect(&clientLink{upload: pacer{bytesPerSecond: slowBytesPerSecond}})
			r.begin("slow write", func() error { return errorOf(cli.Do(r.ctx, put)) })
		}
		// The fast clients upload their values only for a comparison, which keeps gigabytes out of the raft log.
		isUnchanged := clientv3.Compare(clientv3.Value("missing"), "=", strings.Repeat("x", valueBytes))
		for range fastClients {
			cli := r.connect(new(clientLink))
			r.begin("fast upload", func() error {
				for range fastUploadsEach {
					if _, err := cli.Txn(r.ctx).If(isUnchanged).Commit(); err != nil {
						return err
					}
					time.Sleep(20 * time.Millisecond)
				}
				return nil
			})
		}
		return r.secondsUntilDone()
	}}.expectAsGoodAsDirect)
}

func TestMembersBuildEachPageOnce(t *testing.T) {
	skipIfShort(t)
	const clients, megabytes, keysPerPage = 50, 16, 4 * listedKeysPerMB
	simulate(t, comparedLoad{listedMegabytes: megabytes, unit: "megabytes that etcd has built", run: func(r *loadRun) float64 {
		fleet := r.connectMany(clients, new(clientLink))
		// Work takes no virtual time, so only latency makes the calls overlap.
		setClientFaults(r.t, r.cluster, r.cluster.Members(), cluster.Fault{Delay: time.Millisecond})
		before := megabytesSentByEtcd(r.t, r.cluster)
		for _, cli := range fleet {
			r.begin("page", func() error {
				// Each client lists at a revision of its own, as in a cluster that takes writes.
				written, err := cli.Put(r.ctx, "written", "")
				if err != nil {
					return err
				}
				revision := clientv3.WithRev(written.Header.Revision)
				for first := 0; first < megabytes*listedKeysPerMB; first += keysPerPage {
					if err := listKeys(r.ctx, cli, first, first+keysPerPage, revision); err != nil {
						return err
					}
				}
				return nil
			})
		}
		r.calls.Wait()
		return megabytesSentByEtcd(r.t, r.cluster) - before
	}}.expectAsGoodAsDirect)
}
