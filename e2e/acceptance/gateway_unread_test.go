//go:build acceptance

package acceptance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/e2e/internal/cgroup"
	"github.com/quorumwise/quorumwise/e2e/internal/clock"
	"github.com/quorumwise/quorumwise/e2e/internal/logged"
)

const (
	// sidecarMemoryLimit is that of gateway-sidecar.yaml, in bytes.
	sidecarMemoryLimit = 2 << 30
	// unreadLimit is how many bytes a connection may leave unread.
	unreadLimit = 1 << 30
	// unreadListMegabytes is the size of each list, and unreadLists of them exceed the memory limit.
	unreadListMegabytes = 4
	unreadLists         = 640
	// unreadWindow is the flow-control window of each list, so that the offender itself holds next to nothing.
	unreadWindow = 64 << 10
)

var errListRefused = errors.New("the gateway has refused the list")

// unreadLister asks for a list on its only connection, and waits until the response begins. It returns
// [errListRefused], or a function that reads the rest.
type unreadLister func(context.Context) (readRest func() error, err error)

func newGRPCLister(t *testing.T, address string, config *tls.Config) unreadLister {
	conn := rawDial(t, address, config, grpc.WithStaticStreamWindowSize(unreadWindow), grpc.WithStaticConnWindowSize(16<<20))
	return func(ctx context.Context) (func() error, error) {
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
		if err != nil {
			return nil, err
		}
		if err := stream.SendMsg(listRequestOf(unreadListMegabytes)); err != nil {
			return nil, err
		}
		readRest := func() error { return stream.RecvMsg(&pb.RangeResponse{}) }
		if header, _ := stream.Header(); header != nil { // A call that has failed has only trailers.
			return readRest, nil
		}
		err = readRest()
		if status.Code(err) == codes.ResourceExhausted {
			return nil, errListRefused
		}
		return nil, fmt.Errorf("the list has ended without headers: %w", err)
	}
}

// newJSONLister uses HTTP/2, because a connection of HTTP/1 has only one response at a time.
func newJSONLister(t *testing.T, address string, config *tls.Config) unreadLister {
	transport := &http.Transport{
		TLSClientConfig:    config.Clone(),
		ForceAttemptHTTP2:  true,
		MaxConnsPerHost:    1,
		DisableCompression: true,
		HTTP2:              &http.HTTP2Config{MaxReceiveBufferPerStream: unreadWindow},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return func(ctx context.Context) (func() error, error) {
		response, err := postJSONList(ctx, transport, "https://"+address, unreadListMegabytes)
		if err != nil {
			return nil, err
		}
		if response.StatusCode == http.StatusTooManyRequests {
			response.Body.Close()
			return nil, errListRefused
		}
		return func() error { return readJSONList(response, unreadListMegabytes, 0) }, nil
	}
}

// leaveListsUnread asks for one list after the other, and returns the functions that read those which were not refused.
func leaveListsUnread(ctx context.Context, list unreadLister) (unread []func() error, err error) {
	for range unreadLists {
		readRest, err := list(ctx)
		if errors.Is(err, errListRefused) {
			continue
		}
		if err != nil {
			return nil, err
		}
		unread = append(unread, readRest)
	}
	return unread, nil
}

// keepWorking lists, writes, watches and renews a lease until the returned function is called. Any loss fails the test.
func keepWorking(t *testing.T, cli *clientv3.Client) (stop func()) {
	ctx := harnessContext(t, loadTimeout)
	session, err := concurrency.NewSession(cli, concurrency.WithTTL(5))
	must(t, err)
	events := cli.Watch(ctx, "neighbour", clientv3.WithCreatedNotify())
	<-events
	round := func() error {
		// The write fails if the lease has expired.
		if _, err := cli.Put(ctx, "neighbour", "", clientv3.WithLease(session.Lease())); err != nil {
			return err
		}
		if err := receiveOneEvent(events); err != nil {
			return err
		}
		return listKeys(ctx, cli, 0, unreadListMegabytes*listedKeysPerMB)
	}
	running, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	working.Go(func() {
		var longest time.Duration
		for isRunning := true; isRunning; {
			isRunning = clock.Sleep(running, 100*time.Millisecond)
			began := time.Now()
			if err := round(); err != nil {
				t.Errorf("the neighbour has failed: %v", err)
				return
			}
			longest = max(longest, time.Since(began))
		}
		t.Logf("the neighbour's longest round of a write, its event and a list took %v", longest.Round(time.Millisecond))
	})
	return func() {
		cancel()
		working.Wait()
		session.Orphan()
	}
}

// peakResidentBytes fails the test if the process has ended.
func (g *gatewayRun) peakResidentBytes() int64 {
	g.t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.Pid()))
	must(g.t, err)
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kibibytes int64
	_, err = fmt.Sscan(rest, &kibibytes)
	must(g.t, err)
	return kibibytes << 10
}

// The cases take gigabytes and all the CPU, so they run one after the other and beside no other test.
func TestOnlyAClientThatLeavesAGibibyteUnreadIsRefused(t *testing.T) {
	skipIfShort(t)
	t.Run("gRPC", func(t *testing.T) { testUnreadLists(t, newGRPCLister) })
	t.Run("JSON", func(t *testing.T) { testUnreadLists(t, newJSONLister) })
}

func testUnreadLists(t *testing.T, newLister func(*testing.T, string, *tls.Config) unreadLister) {
	c := start(t, cluster.Config{Members: 1})
	storeListedKeys(t, c, unreadListMegabytes)
	flags, config := issueServerCertificate(t)
	t.Setenv("GOGC", "") // CI raises it for the compiler, and the gateway would follow that instead of its own setting.
	g := grpcGatewayStart(t, c, flags...)
	if err := cgroup.LimitMemory(t, g.Pid(), sidecarMemoryLimit); err != nil {
		t.Logf("the gateway has no memory limit, so only its peak RSS is judged: %v", err)
	}
	defer g.Kill() // Its cgroup can be removed only afterwards.
	neighbour := g.plainConfig()
	neighbour.TLS = config
	defer keepWorking(t, newOfficialClient(t, neighbour))()

	ctx := harnessContext(t, loadTimeout)
	list := newLister(t, g.address, config)
	unread, err := leaveListsUnread(ctx, list)
	must(t, err)
	refused := unreadLists - len(unread)
	t.Logf("%d lists are unread, and %d were refused", len(unread), refused)
	// The text of JSON is a third larger than the values, so it reaches the limit with fewer lists.
	const minUnread = unreadLimit * 2 / 3 / (unreadListMegabytes * 1_000_000)
	if refused == 0 || len(unread) < minUnread {
		t.Errorf("want refusals, after at least %d lists", minUnread)
	}

	for _, readRest := range unread {
		must(t, readRest())
	}
	readRest, err := list(ctx)
	must(t, err)
	must(t, readRest())

	warning := onlyLine(t, logged.Parse(g.Output()), "a client does not read its responses")
	expectAttr(t, warning, "event", "unread_responses")
	expectAttr(t, warning, "client", "127.")
	peak := g.peakResidentBytes()
	t.Logf("the gateway's RSS has peaked at %d MiB", peak>>20)
	if peak >= sidecarMemoryLimit {
		t.Errorf("want less than %d MiB", sidecarMemoryLimit>>20)
	}
}
