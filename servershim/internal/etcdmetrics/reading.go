// Package etcdmetrics is for the shim, and reads what it needs from an etcd member's Prometheus metrics.
package etcdmetrics

import (
	"context"
	"fmt"
	"strconv"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/quorumwise/quorumwise/membership"
)

const (
	fsyncMetric   = "etcd_disk_wal_fsync_duration_seconds"
	learnerMetric = "etcd_server_is_learner"
	idMetric      = "etcd_server_id"
	versionMetric = "etcd_server_version"
)

// Source provides the metrics of one member.
type Source interface {
	ReadMetrics(context.Context) (Reading, error)
}

// Reading holds a member's metrics at one moment.
type Reading struct {
	Member    membership.ID // zero unless the process has run exactly one member
	Learner   bool
	Version   string        // of etcd, or empty
	Fsyncs    uint64        // WAL fsyncs since the process started
	FsyncTime time.Duration // their total duration
}

// Extract picks a Reading from gathered metrics.
func Extract(families []*dto.MetricFamily) (Reading, error) {
	byName := map[string]*dto.Metric{}
	for _, family := range families {
		if series := family.GetMetric(); len(series) == 1 {
			byName[family.GetName()] = series[0]
		}
	}
	fsyncs := byName[fsyncMetric].GetHistogram()
	if fsyncs == nil {
		return Reading{}, fmt.Errorf("the metrics lack %s", fsyncMetric)
	}
	r := Reading{
		Learner:   byName[learnerMetric].GetGauge().GetValue() == 1,
		Version:   label(byName[versionMetric], "server_version"),
		Fsyncs:    fsyncs.GetSampleCount(),
		FsyncTime: time.Duration(fsyncs.GetSampleSum() * float64(time.Second)),
	}
	if id, err := strconv.ParseUint(label(byName[idMetric], "server_id"), 16, 64); err == nil {
		r.Member = membership.ID(id)
	}
	return r, nil
}

// label returns the value of a label, which is empty if the series or the label is missing.
func label(series *dto.Metric, name string) string {
	for _, pair := range series.GetLabel() {
		if pair.GetName() == name {
			return pair.GetValue()
		}
	}
	return ""
}
