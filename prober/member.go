package prober

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/quorumwise/quorumwise/membership"
)

// member is all that the machine knows about one endpoint. It holds no references, so assignment copies it.
type member struct {
	endpoint Endpoint
	serial   serial

	facts     facts
	claim     claim
	idChanges idChanges
	identity  identityState
	health    health
	exclusion exclusion
	rtt       rttEstimator
	shim      shimState
	checks    checkState
	status    statusState
	ping      pingState
	slow      slowCheckState

	reportedUse     Usage // The highest that a user has reported for this member.
	use             Usage
	outdated        bool      // It has come into use, and nothing has spoken for or against it since a while before that.
	lapsed          bool      // Its shim ceased to vouch just before the latest round.
	missedAlone     bool      // It missed the latest round, in which the others were spared.
	lastAnswer      time.Time // When it last passed a check or answered a ping.
	emitted         State     // Its state in the latest snapshot.
	emittedOutdated bool      // That was outdated.
}

// facts are what the member, or its shim, has said about it.
type facts struct {
	cluster, id membership.ID // Zero until known. The ID never comes from a shim, which could be another member's.
	learner     bool
	draining    bool
	corrupt     bool // A CORRUPT alarm names this member.
	alarmed     bool // Its shim reports a CORRUPT alarm somewhere in the cluster.
}

func (f *facts) identify(report membership.Report) {
	if report.Member != 0 {
		f.cluster, f.id = report.Cluster, report.Member
	}
}

// onCheck ends a drain only when the shim is gone and the member still answers. A shim that is stopped together with
// its member drains first, and the member follows a moment later.
func (f *facts) onCheck(result checkResult, hasShim bool) {
	f.identify(result.report)
	f.learner = result.report.Learner
	if result.err == nil && !hasShim {
		f.draining = false
	}
}

func (f *facts) onStatus(result statusResult) {
	f.identify(result.report)
	if result.err == nil {
		f.learner, f.corrupt = result.report.Learner, result.report.Corrupt
	}
}

// onHeartbeat keeps what Status said about corruption until a shim that can see alarms reports none. Older shims do not
// say which member an alarm names, and a shim without a login sees neither alarms nor the leader.
func (f *facts) onHeartbeat(report membership.Report) {
	f.identify(report)
	f.learner, f.draining = report.Learner, report.Draining
	f.alarmed = slices.Contains(report.Alarms, pb.AlarmType_CORRUPT.String())
	switch {
	case report.Corrupt:
		f.corrupt = true
	case report.Leader != 0 && !f.alarmed:
		f.corrupt = false
	}
}
