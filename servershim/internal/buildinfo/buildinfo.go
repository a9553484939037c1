// Package buildinfo is for the shim and the gateway, and reports the version of quorumwise as a metric.
package buildinfo

import (
	"cmp"
	"runtime"
	"runtime/debug"

	"github.com/prometheus/client_golang/prometheus"
)

const module = "github.com/quorumwise/quorumwise"

// Release is set by the linker in the builds of .goreleaser.yaml.
var Release string

// Gauge returns a metric that follows Prometheus's build_info convention.
func Gauge(name string) prometheus.Gauge {
	info, _ := debug.ReadBuildInfo()
	gauge := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: name, Help: "Always 1. The labels give the versions of quorumwise and Go.",
		ConstLabels: prometheus.Labels{"version": cmp.Or(Release, recordedVersion(info), "(devel)"), "goversion": runtime.Version()},
	})
	gauge.Set(1)
	return gauge
}

// recordedVersion returns that of our module, which is a dependency in a program that embeds the shim.
func recordedVersion(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	for _, dependency := range info.Deps {
		if dependency.Path == module {
			return cmp.Or(dependency.Replace, dependency).Version
		}
	}
	return info.Main.Version
}
