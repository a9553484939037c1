package identity

import (
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

const (
	// leaderPollInterval is how often one member is asked for the leader where checks do not show the term, because the
	// user may not read the key that they ask for.
	leaderPollInterval = 2 * timing.Round
	// A failed Status call is repeated after a delay that doubles between these bounds.
	minStatusRetry, maxStatusRetry = timing.Deadline, time.Minute
)

// Status is the end of a Status call.
type Status struct {
	Report       membership.Report // Has the IDs even if etcd refused Status.
	Err          error
	LoginPending bool // The application's first login had not ended, so a refusal is temporary.
	UnknownUser  bool // Checks carry no token, and the client certificate names no etcd user.
}

// statusState is what has come of the Status calls to a member.
type statusState struct {
	inFlight    bool
	lastResult  time.Time
	lastRelayed time.Time     // The latest good heartbeat that named a leader. A shim without a login sends none.
	retryDelay  time.Duration // Zero after a success.
	refusal     string        // Why etcd refused the latest call for lack of a login or role, or empty.
	unknownUser bool
}

// record takes in the end of a Status call. After a failure, the next call waits for a delay that doubles from
// minStatusRetry to maxStatusRetry. While the application's first login is pending, the delay grows only to
// leaderPollInterval, and a refusal is not recorded.
func (s *statusState) record(now time.Time, status Status) {
	next := statusState{lastResult: now, lastRelayed: s.lastRelayed, unknownUser: status.UnknownUser}
	switch {
	case status.Err == nil:
	case status.LoginPending:
		next.retryDelay = timing.Doubled(s.retryDelay, minStatusRetry, leaderPollInterval)
	default:
		next.retryDelay = timing.Doubled(s.retryDelay, minStatusRetry, maxStatusRetry)
		if membership.IsAuthError(status.Err) {
			next.refusal = membership.Explain(status.Err)
		}
	}
	*s = next
}

func (s *statusState) mayCall(now time.Time) bool {
	return !s.inFlight && now.Sub(s.lastResult) >= s.retryDelay
}

// isRelayed reports whether heartbeats tell us the leader and the alarms.
func (s *statusState) isRelayed(now time.Time) bool { return now.Sub(s.lastRelayed) <= timing.Memory }

// StatusRefusal is why etcd refuses Status, or empty.
func (t *Tracker) StatusRefusal() string {
	for _, mem := range t.members {
		if mem.status.refusal != "" {
			return mem.status.refusal
		}
	}
	return ""
}

// IsAskedForLeader reports whether a member has shown a new term, and is about to name its leader.
func (t *Tracker) IsAskedForLeader(i int) bool {
	mem := t.members[i]
	return mem.status.inFlight && mem.claim.term > t.leader.current.Term
}

// lookUpStatus asks a member that has just shown a quorum for what neither its checks nor its shim tell us. term is
// that of its check, or zero.
func (t *Tracker) lookUpStatus(now time.Time, i int, term uint64, shimVouches bool) {
	mem := t.members[i]
	if !mem.status.mayCall(now) {
		return
	}
	shimNamesLeader := shimVouches && mem.status.isRelayed(now)
	if factsAreStale(now, mem) || !shimNamesLeader && t.leaderIsStale(now, mem, term) {
		t.leader.lastLookup = now
		t.requestStatus(i)
	}
}

// lookUpDisputedLeaders asks members that name different leaders for one term again, until they agree or contradict
// each other.
func (t *Tracker) lookUpDisputedLeaders(now time.Time) {
	for i, mem := range t.members {
		undecided := func(other *member) bool {
			return mem.claim.term == other.claim.term && mem.disagrees(other) && !mem.contradicts(other)
		}
		if mem.status.mayCall(now) && now.Sub(mem.status.lastResult) >= timing.MinRound && t.anyMember(undecided) {
			t.requestStatus(i)
		}
	}
}

func (t *Tracker) requestStatus(i int) {
	t.members[i].status.inFlight = true
	t.news.Lookups = append(t.news.Lookups, Lookup{Member: i, Question: AskStatus})
}

// factsAreStale reports whether a member's ID, role and alarms should be read again with Status. Unless its shim relays
// them and reports no CORRUPT alarm, that is every 5 s, and for a voting member only after a check.
func factsAreStale(now time.Time, mem *member) bool {
	if mem.status.isRelayed(now) && !mem.facts.alarmed {
		return false
	}
	return now.Sub(mem.status.lastResult) >= timing.Memory
}

// leaderIsStale reports whether a member that has just shown a quorum should be asked for the leader. term is that of its
// check, and the member is asked if that is not the known leader's term.
//
// A check that etcd has denied shows no term, so term is zero. One member is then asked whenever the leader has not been
// confirmed for leaderPollInterval.
func (t *Tracker) leaderIsStale(now time.Time, mem *member, term uint64) bool {
	switch {
	case !t.speaksForCluster(mem), t.followsInOldTerm(mem):
		return false
	case now.Sub(t.leader.lastLookup) < timing.MinRound/2:
		return false // One member per round is enough.
	case term != 0:
		return !t.leader.isCurrent(mem.facts.cluster, term)
	}
	return now.Sub(t.leader.confirmed) >= leaderPollInterval
}
