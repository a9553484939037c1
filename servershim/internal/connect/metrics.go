package connect

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var expiryMetric = prometheus.NewDesc("quorumwise_certificate_expiry_timestamp_seconds",
	"When the certificate in use from this file expires, as a Unix time.", []string{"file"}, nil)

// Describe implements prometheus.Collector.
func (Sources) Describe(descs chan<- *prometheus.Desc) { descs <- expiryMetric }

// Collect implements prometheus.Collector. It reads no file. A file that several flags name has one series.
func (all Sources) Collect(metrics chan<- prometheus.Metric) {
	ends := make(map[string]time.Time)
	for _, s := range all {
		for _, e := range s.expiries() {
			file := strings.ToValidUTF8(e.path, "?") // Prometheus takes no other label.
			end, isKnown := ends[file]
			if !isKnown || e.certificate.NotAfter.Before(end) {
				ends[file] = e.certificate.NotAfter
			}
		}
	}
	for file, end := range ends {
		metrics <- prometheus.MustNewConstMetric(expiryMetric, prometheus.GaugeValue, float64(end.Unix()), file)
	}
}
