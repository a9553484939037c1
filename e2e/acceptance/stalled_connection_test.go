//go:build acceptance

package acceptance

import (
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/client"
	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// TCP delivers nothing behind a lost segment. So where large packets are lost, a connection stalls at its first large
// message, while the member passes its checks on another connection.

const (
	// maxStall is how soon a stalled connection must be left.
	maxStall = 2 * time.Second
	// replacedAfter is how long a connection is silent before a new one takes over.
	replacedAfter = 9 * time.Second
	// stallingSize is that of a value that needs large packets.
	stallingSize = 4000
)

func loseLargePacketsOfLeader(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	must(t, c.SetClientFault(leaderOf(t, c), cluster.Fault{DropLarge: true}))
}

// readAndWriteInStall starts ten reads and ten small Puts a second. The Put that is sent together with the read that
// stalls a connection may fail. Later ones wait for a check, and then go to another member.
func readAndWriteInStall(cli *clientv3.Client, read clientv3.Op, length time.Duration) (summary string, passed bool) {
	awaitReads := startAtRate(cli, 10, length, read)
	writes := callAtRate(cli, 10, length, putOfSize("small", 1))
	reads := awaitReads()
	connections := 1 + int(length/replacedAfter)
	passed = len(reads.failed()) == 0 && len(writes.failed()) <= connections
	return fmt.Sprintf("reads: %v\nwrites: %v", reads, writes), passed
}

func expectReadsAndWritesInStall(t *testing.T, cli *clientv3.Client, read clientv3.Op, length time.Duration) {
	t.Helper()
	summary, passed := readAndWriteInStall(cli, read, length)
	t.Log(summary)
	if !passed {
		t.Error("want no failed read, and at most one failed write for each connection that stalls")
	}
}

func TestCallsLeaveAPathThatLosesLargePackets(t *testing.T) {
	t.Parallel()
	for name, read := range readsOfOneKey("large") {
		t.Run(name, func(t *testing.T) {
			simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
				storeValue(t, c, "large", stallingSize)
				cli := connect()
				warmUp(t, read, cli)
				loseLargePacketsOfLeader(t, c)
				// In this time the connection is replaced twice, and each replacement can stall again.
				expectReadsAndWritesInStall(t, cli, read, 25*time.Second)
			})
		})
	}
}

const realStallLength = 4 * time.Second

func init() { roles["call-in-stall"] = callInStall }

// callInStall takes endpoints. It runs [readAndWriteInStall] with the library when its standard input ends.
func callInStall() {
	cli, err := client.New(clientv3.Config{Endpoints: os.Args[1:]})
	if err != nil {
		log.Fatal(err)
	}
	defer cli.Close()
	read := clientv3.OpGet("large")
	fmt.Println("warmed up:", callAtRate(cli, 10, time.Second, read))
	_, _ = io.Copy(io.Discard, os.Stdin)
	summary, passed := readAndWriteInStall(cli, read, realStallLength)
	fmt.Printf("%s\npassed: %t\n", summary, passed)
}

func TestCallsLeaveARealTCPPathThatLosesLargePackets(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Config{Network: hostsNetwork(t)})
	storeValue(t, c, "large", stallingSize)
	ofGateway, read := newOfficialClient(t, grpcGatewayStart(t, c).plainConfig()), clientv3.OpGet("large")
	cmd, err := cluster.Role(c.Network(), cluster.ClientHost, "call-in-stall", c.Endpoints()...)
	must(t, err)
	trigger, err := cmd.StdinPipe()
	must(t, err)
	app, err := cluster.Spawn(cmd, filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer app.Kill()
	warmUp(t, read, ofGateway)
	eventually(t, setupTimeout, "the library warms up", func() bool { return strings.Contains(app.Output(), "warmed up:") })

	loseLargePacketsOfLeader(t, c)
	must(t, trigger.Close())
	expectReadsAndWritesInStall(t, ofGateway, read, realStallLength)
	eventually(t, setupTimeout, "the library's calls end", func() bool { return strings.Contains(app.Output(), "passed:") })
	t.Logf("the library says:\n%s", app.Output())
	if !strings.Contains(app.Output(), "passed: true") {
		t.Error("calls of the library have failed")
	}
}

// Writes go to the leader however slow it is, so only leaving the connection can save them.
func TestWritesLeaveAStalledConnectionWithinTwoSeconds(t *testing.T) {
	t.Parallel()
	for name, stalling := range map[string]clientv3.Op{
		"lost request":  putOfSize("large", stallingSize),
		"lost response": clientv3.OpPut("large", "", clientv3.WithPrevKV()),
	} {
		t.Run(name, func(t *testing.T) {
			simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
				storeValue(t, c, "large", stallingSize)
				cli := connect()
				warmUp(t, clientv3.OpGet("small"), cli)
				loseLargePacketsOfLeader(t, c)
				awaitStalling := startAtRate(cli, 1, time.Second, stalling)
				writes := callAtRate(cli, 10, 6*time.Second, putOfSize("small", 1))
				t.Logf("all writes: %v", writes)
				writes.startedFrom(maxStall).expectSuccessWithin(t, 100*time.Millisecond, "later writes")
				if len(awaitStalling().failed()) == 0 {
					t.Error("the connection has not stalled")
				}
			})
		})
	}
}

// Each transfer takes 3 s, for which the calls and pings on its connection wait behind it, while other members answer.
func TestSlowTransferIsNoStalledConnection(t *testing.T) {
	const size, bitsPerSecond = 375_000, 1_000_000
	simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		cli, get := connect(), clientv3.OpGet("small")
		warmUp(t, get, cli)
		setClientFaults(t, c, c.Members(), cluster.Fault{BitsPerSecond: bitsPerSecond})
		transfer := func(name string, op clientv3.Op) {
			awaitOthers := startAtRate(cli, 10, 4*time.Second, get, putOfSize("small", 1))
			callAtRate(cli, 1, time.Second, op).expectSuccessWithin(t, 3500*time.Millisecond, name)
			awaitOthers().expectSuccessWithin(t, fixedRateDeadline, "calls beside "+name)
		}
		transfer("the upload", putOfSize("large/1", size))
		transfer("the list", clientv3.OpGet("large/", clientv3.WithPrefix()))
	})
}

func TestStallOfTheWholeNetworkFailsNoCall(t *testing.T) {
	simulateEachDeployment(t, cluster.Config{}, func(t *testing.T, c *cluster.Cluster, connect func() *clientv3.Client) {
		cli, get := connect(), clientv3.OpGet("key")
		warmUp(t, get, cli)
		leader, followers := leaderOf(t, c), followersOf(t, c)
		for stall := time.Second; stall <= 4*time.Second; stall += time.Second {
			// Right after an answer the next Put needs no check, so it waits on the leader's connection.
			must(t, errorOf(cli.Put(t.Context(), "key", "")))
			setClientFaults(t, c, c.Members(), cluster.Fault{Drop: true})
			awaitCalls := startAtRate(cli, 20, stall+2*time.Second, putOfSize("key", 1), get)
			time.Sleep(stall)
			// Real connections resume one by one, each at its next retransmission.
			setClientFaults(t, c, followers, cluster.Fault{})
			time.Sleep(200 * time.Millisecond)
			must(t, c.SetClientFault(leader, cluster.Fault{}))
			awaitCalls().expectSuccessWithin(t, fixedRateDeadline, fmt.Sprint("calls in a stall of ", stall))
		}
	})
}
