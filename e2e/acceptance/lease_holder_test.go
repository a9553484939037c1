//go:build acceptance

package acceptance

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// leaseHolder is an application that has clientv3 renew its leases, all on one stream.
type leaseHolder struct {
	t   *testing.T
	cli *clientv3.Client

	granted, lost atomic.Int64
	member        atomic.Uint64 // The ID of the member that has sent the latest response.
}

// opener returns a function that opens a clientv3 of the entry. The gateway gets the flags. With -official, the clients connect
// directly.
func (e entry) opener(t *testing.T, c *cluster.Cluster, flags ...string) func() *clientv3.Client {
	cfg := c.ClientConfig()
	cfg.Logger = zap.NewNop()
	cfg.DialTimeout = 0 // clientv3 then waits for the first renewal of a lease for 5 s.
	if e == viaLibrary || *useOfficial {
		return func() *clientv3.Client { return newComparedClient(t, cfg) }
	}
	cfg.Endpoints = []string{grpcGatewayStart(t, c, flags...).address}
	return func() *clientv3.Client { return newOfficialClient(t, cfg) }
}

// holdLeases returns when each lease has been renewed once, or is lost.
func holdLeases(t *testing.T, cli *clientv3.Client, count int, ttl time.Duration) *leaseHolder {
	h := &leaseHolder{t: t, cli: cli}
	h.add(count, ttl)
	return h
}

// add grants 250 leases a second, which even a follower that is 2 ms from the leader can renew.
func (h *leaseHolder) add(count int, ttl time.Duration) {
	const batch, batchInterval = 50, 200 * time.Millisecond
	var granting errgroup.Group
	for i := range count {
		if i > 0 && i%batch == 0 {
			time.Sleep(batchInterval)
		}
		granting.Go(func() error { return h.addOne(ttl) })
	}
	must(h.t, granting.Wait())
}

func (h *leaseHolder) addOne(ttl time.Duration) error {
	ctx, cancel := context.WithTimeout(h.t.Context(), setupTimeout)
	defer cancel()
	lease, err := h.cli.Grant(ctx, int64(ttl/time.Second))
	if err != nil {
		return err
	}
	responses, err := h.cli.KeepAlive(context.Background(), lease.ID)
	if err != nil {
		return err
	}
	h.granted.Add(1)
	settled := make(chan struct{})
	settle := sync.OnceFunc(func() { close(settled) })
	go func() {
		defer settle()
		for r := range responses {
			h.member.Store(r.MemberId)
			settle()
		}
		h.lost.Add(1)
	}()
	<-settled
	return nil
}

// expectNoLoss requires that clientv3 has given no lease up, and that etcd has them all.
func expectNoLoss(t *testing.T, at *cluster.Member, holders ...*leaseHolder) {
	t.Helper()
	var granted, lost int64
	for _, h := range holders {
		granted += h.granted.Load()
		lost += h.lost.Load()
	}
	listed, err := at.Client().Leases(harnessContext(t, setupTimeout))
	must(t, err)
	if expired := granted - int64(len(listed.Leases)); lost > 0 || expired > 0 {
		t.Errorf("of %d leases, clientv3 has given up %d, and %d have expired", granted, lost, expired)
	}
}

// setPeerRTT puts the members that far apart.
func setPeerRTT(t *testing.T, c *cluster.Cluster, rtt time.Duration) {
	for _, m := range c.Members() {
		must(t, c.SetPeerFault(m, cluster.Fault{Delay: rtt / 2}))
	}
}

// callMetric is a counter that etcd has for each gRPC method.
type callMetric string

const (
	startedCalls callMetric = "grpc_server_started_total"
	sentMessages callMetric = "grpc_server_msg_sent_total"
)

// metricOfMethod returns the sum over the members.
func metricOfMethod(t *testing.T, metric callMetric, method string, members ...*cluster.Member) (sum int) {
	t.Helper()
	for _, m := range members {
		count, err := m.Metric(t.Context(), string(metric), fmt.Sprintf("grpc_method=%q", method))
		must(t, err)
		sum += int(count)
	}
	return sum
}
