package servershim

import (
	"context"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/prober/warn"
	"github.com/quorumwise/quorumwise/servershim/internal/connect"
)

// certificateInterval is how often the files are inspected. An unchanged file costs one read.
const certificateInterval = time.Second

// watchCertificates warns of certificates that expire and of unusable files, until ctx ends. Even an expired certificate
// does not stop the shim, which still drops late writes, and without which etcd's pod would not be ready.
func (s *Shim) watchCertificates(ctx context.Context, sources connect.Sources) {
	every(ctx, certificateInterval, func() {
		warnings, err := sources.Inspect(ctx, time.Now())
		if err != nil {
			return
		}
		found := make(map[healthsvc.Cause][]warn.Finding[healthsvc.Warning])
		for _, w := range warnings {
			// With this key, each file is logged, and so is the expiry of one that was warned of.
			found[w.Cause] = append(found[w.Cause], warn.Finding[healthsvc.Warning]{Warning: w, Key: w.Detail})
		}
		s.warnings.update(healthsvc.CauseCertificateExpiry, found[healthsvc.CauseCertificateExpiry]...)
		s.warnings.update(healthsvc.CauseCertificateFile, found[healthsvc.CauseCertificateFile]...)
	})
}
