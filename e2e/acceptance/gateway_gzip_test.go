//go:build acceptance

package acceptance

import (
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func newCompressingClient(t *testing.T, g *gatewayRun) *clientv3.Client {
	cfg := g.plainConfig()
	cfg.DialOptions = []grpc.DialOption{grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name))}
	return newOfficialClient(t, cfg)
}

// The step old_etcd repeats this with members that have no gzip.
func TestCompressedCallsWorkThroughTheGateway(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cli := newCompressingClient(t, grpcGatewayStart(t, start(t, cluster.Config{Etcd: []string{*watchEtcd}})))
		ctx := harnessContext(t, setupTimeout)
		must(t, errorOf(cli.Put(ctx, "key", "value")))
		stored, err := cli.Get(ctx, "key")
		must(t, err)
		if version := stored.Kvs[0].Version; version != 1 {
			t.Errorf("the write was applied %d times", version)
		}
		if r := <-cli.Watch(ctx, "key", clientv3.WithRev(1)); len(r.Events) != 1 {
			t.Errorf("the watch got %d events (%v)", len(r.Events), r.Err())
		}
		checkLock(t, cli.ActiveConnection())
	})
}

func TestGatewayKeepsAResponseCompressedOnANarrowLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := start(t, cluster.Config{})
		ctx := harnessContext(t, setupTimeout)
		must(t, errorOf(leaderOf(t, c).Client().Put(ctx, "large", strings.Repeat("text", 250_000))))
		cli := newCompressingClient(t, grpcGatewayStart(t, c))
		limitResponses(t, c, 1_000_000, c.Members()...)
		began := time.Now()
		must(t, errorOf(cli.Get(ctx, "large")))
		if took := time.Since(began); took > time.Second {
			t.Errorf("the read took %v, and would take 8 s uncompressed", took)
		}
	})
}
