package member

import (
	"net/http"

	grpcmetrics "github.com/grpc-ecosystem/go-grpc-middleware/providers/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/etcdserver"
)

// metrics are those of etcd that shims and tests read. etcd's own are global, and so mix all members.
type metrics struct {
	registry *prometheus.Registry
	calls    *grpcmetrics.ServerMetrics
	syncs    prometheus.Histogram
}

func newMetrics(server *etcdserver.EtcdServer) *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(), calls: grpcmetrics.NewServerMetrics(),
		syncs: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "etcd_disk_wal_fsync_duration_seconds", Buckets: []float64{1}}),
	}
	m.registry.MustRegister(m.calls, m.syncs,
		truth("etcd_server_id", prometheus.Labels{"server_id": server.MemberID().String()}, func() bool { return true }),
		truth("etcd_server_version", prometheus.Labels{"server_version": version.Version}, func() bool { return true }),
		truth("etcd_server_has_leader", nil, func() bool { return server.Leader() != 0 }),
		truth("etcd_server_is_learner", nil, func() bool {
			own := server.Cluster().Member(server.MemberID())
			return own != nil && own.IsLearner
		}))
	return m
}

func truth(name string, labels prometheus.Labels, holds func() bool) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, ConstLabels: labels}, func() float64 {
		if holds() {
			return 1
		}
		return 0
	})
}

func (m *metrics) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{}))
	return mux
}
