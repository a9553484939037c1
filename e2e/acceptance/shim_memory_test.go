//go:build acceptance

package acceptance

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/quorumwise/quorumwise/e2e/cluster"
	"github.com/quorumwise/quorumwise/healthsvc"
)

// shimListen opens a connection that receives heartbeats until the test ends. It bypasses the relays.
func shimListen(t testing.TB, c *cluster.Cluster, m *cluster.Member) error {
	address, err := c.Network().Listen(m.Name, cluster.ShimPort)
	must(t, err)
	health := healthpb.NewHealthClient(shimDial(t, c.Certs(), address))
	stream, err := health.Watch(t.Context(), &healthpb.HealthCheckRequest{Service: healthsvc.Quorum})
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

// shimMegabytes returns the resident memory of a process without its program file, which here includes etcd.
func shimMegabytes(b *testing.B, p *cluster.Process) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
	if err != nil {
		b.Skip(err)
	}
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kilobytes float64
	_, err = fmt.Sscan(rest, &kilobytes)
	must(b, err)
	return kilobytes * 1024 / 1e6
}

// BenchmarkShimMemory reports the memory and CPU of a shim process. Each iteration is 20 s of heartbeats.
func BenchmarkShimMemory(b *testing.B) {
	for _, connections := range []int{0, 300, 3000} {
		b.Run(fmt.Sprint(connections), func(b *testing.B) {
			c := start(b, cluster.Config{Members: 1, Shims: 1})
			m := c.Members()[0]
			for range connections {
				must(b, shimListen(b, c, m))
			}
			shimCPU, etcdCPU := m.Shim().CPU(), m.Etcd().CPU()
			for b.Loop() {
				time.Sleep(20 * time.Second)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(shimMegabytes(b, m.Shim()), "MB")
			b.ReportMetric(100*float64(m.Shim().CPU()-shimCPU)/float64(b.Elapsed()), "shim-%CPU")
			b.ReportMetric(100*float64(m.Etcd().CPU()-etcdCPU)/float64(b.Elapsed()), "etcd-%CPU")
		})
	}
}
