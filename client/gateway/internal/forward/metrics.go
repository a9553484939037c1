package forward

import (
	"context"
	"path"
	"slices"

	grpcmetrics "github.com/grpc-ecosystem/go-grpc-middleware/providers/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
)

// latencyBuckets are etcd's, and two more below 5 ms, where most calls end.
var latencyBuckets = slices.Concat([]float64{0.001, 0.0025}, prometheus.DefBuckets)

// Metrics counts the calls of all servers in the process, under the names that etcd uses.
var Metrics = grpcmetrics.NewServerMetrics(grpcmetrics.WithServerHandlingTimeHistogram(grpcmetrics.WithHistogramBuckets(latencyBuckets)))

var measureUnary, measureStream = Metrics.UnaryServerInterceptor(), Metrics.StreamServerInterceptor()

// measure runs the handler of a call. As interceptors of the server, the middleware would take every call for a
// stream, and its labels from whatever name the client has sent.
func (m *method) measure(s grpc.ServerStream, handle grpc.StreamHandler) error {
	m.firstCall.Do(func() { Metrics.InitializeMetrics(m) }) // Prometheus would miss the first errors of each code.
	if !m.unary {
		return measureStream(nil, s, &grpc.StreamServerInfo{FullMethod: m.label, IsClientStream: !m.oneRequest, IsServerStream: true}, handle)
	}
	_, err := measureUnary(s.Context(), nil, &grpc.UnaryServerInfo{FullMethod: m.label}, func(context.Context, message) (message, error) {
		return nil, handle(nil, s)
	})
	return err
}

// GetServiceInfo describes only m, so that a method which no client calls has no series.
func (m *method) GetServiceInfo() map[string]grpc.ServiceInfo {
	info := grpc.MethodInfo{Name: path.Base(m.label), IsClientStream: !m.unary && !m.oneRequest, IsServerStream: !m.unary}
	return map[string]grpc.ServiceInfo{path.Base(path.Dir(m.label)): {Methods: []grpc.MethodInfo{info}}}
}
