package gateway

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/warn"
)

// certificateInterval is how often [Config.InspectCertificates] is called.
const certificateInterval = time.Second

// CertificateReport is the state of the certificates with which a gateway runs.
type CertificateReport struct {
	// Warnings appear in the log, on /health and in the metric quorumwise_gateway_unprotected. One is logged again if its
	// Detail changes.
	Warnings []prober.Warning
	// Err is why no new client can connect, or nil. It makes the start of [Run] fail, and later /health.
	Err error
}

func (c Config) inspectCertificates(ctx context.Context) CertificateReport {
	if c.InspectCertificates == nil {
		return CertificateReport{}
	}
	return c.InspectCertificates(ctx)
}

// watchCertificates publishes each report until ctx ends. It is apart from the view of the cluster, which has to wait
// neither for a disk nor for DNS.
func (g *gateway) watchCertificates(ctx context.Context) {
	if g.InspectCertificates == nil {
		return
	}
	var board warn.Board[prober.Warning, prober.Cause]
	defer func() { exportWarnings(board.Raised(), nil) }() // The metrics outlive the gateway.
	for {
		report := g.InspectCertificates(ctx)
		if ctx.Err() != nil {
			return
		}
		var findings []warn.Finding[prober.Warning]
		for _, w := range report.Warnings {
			findings = append(findings, warn.Finding[prober.Warning]{Warning: w, Key: w.Detail})
		}
		earlier := board.Raised()
		board.Update(time.Now(), findings...).Log(g.log, "")
		exportWarnings(earlier, report.Warnings)
		g.certificates.Store(&report)
		select {
		case <-ctx.Done():
			return
		case <-time.After(certificateInterval):
		}
	}
}
