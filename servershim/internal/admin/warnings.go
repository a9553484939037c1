package admin

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

// The causes that a survey adds to those that shims report.
const (
	CauseNoShim        healthsvc.Cause = "no_shim"
	CauseSlowDisk      healthsvc.Cause = "slow_disk"
	CauseMixedClusters healthsvc.Cause = "mixed_clusters"
)

// warnings returns what keeps the member from being fully protected.
func (o observation) warnings() []healthsvc.Warning {
	switch {
	case o.shim.Location != NoShim:
		return o.reported.Warnings
	case !o.direct.Read:
		return nil // The host is down or our own flags are wrong, which says nothing about the shim.
	default:
		return []healthsvc.Warning{missingShim(o.shim)}
	}
}

// missingShim explains why a shim does not answer.
func missingShim(shim Shim) healthsvc.Warning {
	const tlsRemedy = "start the shim with --etcd-config, or with the same --cert-file, --key-file and --trusted-ca-file as etcd"
	switch d := membership.Diagnose(shim.Err); {
	case d.SpeaksPlainText:
		return healthsvc.Warning{Cause: healthsvc.CauseNoTLS, Detail: "etcd uses TLS and the shim does not, so clients cannot use the shim", Remedy: tlsRemedy}
	case d.RejectedByTLS, d.HandshakeFailed:
		return healthsvc.Warning{Cause: CauseNoShim, Detail: "TLS with the shim fails: " + membership.Explain(shim.Err), Remedy: tlsRemedy}
	case shim.Address.IsSocket():
		return healthsvc.Warning{Cause: CauseNoShim, Detail: "a shim cannot be found through a Unix socket", Remedy: "give a TCP endpoint, or --cluster"}
	}
	return healthsvc.Warning{
		Cause:  CauseNoShim,
		Detail: fmt.Sprintf("no shim is reachable on port %s; without one, each client runs its own quorum checks, drain moves no clients and late writes are not dropped", shim.Address.Port),
		Remedy: fmt.Sprintf("run 'quorumshim serve --listen :%s' on the member's host and open that port, or correct --shim-port", shim.Address.Port),
	}
}

// markSlowDisks compares each member's disk with the fastest one.
func markSlowDisks(members []Member) {
	var fastest Member
	for _, m := range members {
		if m.DiskLatency > 0 && (fastest.DiskLatency == 0 || m.DiskLatency < fastest.DiskLatency) {
			fastest = m
		}
	}
	for i, m := range members {
		if healthsvc.SlowDisk(m.DiskLatency, fastest.DiskLatency) {
			members[i].SlowDisk = true
			members[i].Warnings = append(m.Warnings, slowDisk(m, fastest))
		}
	}
}

func slowDisk(m, fastest Member) healthsvc.Warning {
	w := healthsvc.Warning{
		Cause: CauseSlowDisk,
		Detail: fmt.Sprintf("slow disk: a WAL fsync takes %v, against %v on %s",
			m.DiskLatency.Round(time.Millisecond), fastest.DiskLatency.Round(10*time.Microsecond), fastest),
		Remedy: "check the disk and what else writes to it",
	}
	if m.IsLeader() {
		w.Detail += "; as the leader it slows every client"
		w.Remedy = "transfer the leadership with 'etcdctl move-leader', or run the shims with --move-slow-leader; then " + w.Remedy
	}
	return w
}
