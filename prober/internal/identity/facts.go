package identity

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/membership"
)

// facts are what the member, or its shim, has said about it.
type facts struct {
	cluster, id membership.ID // Zero until known. The ID never comes from a shim, which could be another member's.
	learner     bool
	draining    bool
	corrupt     bool // A CORRUPT alarm names this member.
	alarmed     bool // Its shim reports a CORRUPT alarm somewhere in the cluster.
}

func (mem *member) identify(now time.Time, report membership.Report) {
	if differ(report.Member, mem.facts.id) {
		mem.idChanges.add(now)
	}
	if report.Member != 0 {
		mem.facts.cluster, mem.facts.id = report.Cluster, report.Member
	}
}

// onCheck ends a drain only when the shim is gone and the member still answers. A shim that is stopped together with
// its member drains first, and the member follows a moment later.
func (f *facts) onCheck(check Check) {
	f.learner = check.Report.Learner
	if check.Passed && !check.HasShim {
		f.draining = false
	}
}

func (f *facts) onStatus(status Status) {
	if status.Err == nil {
		f.learner, f.corrupt = status.Report.Learner, status.Report.Corrupt
	}
}

// onHeartbeat keeps what Status said about corruption until a shim that can see alarms reports none. A shim without a login
// sees neither alarms nor the leader.
func (f *facts) onHeartbeat(report membership.Report) {
	f.learner, f.draining = report.Learner, report.Draining
	f.alarmed = slices.Contains(report.Alarms, pb.AlarmType_CORRUPT.String())
	switch {
	case report.Corrupt:
		f.corrupt = true
	case report.Leader != 0 && !f.alarmed:
		f.corrupt = false
	}
}
