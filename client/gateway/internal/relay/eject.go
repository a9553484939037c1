package relay

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

// Closing a connection fails every call on it. Where that would not help, the connection is spared
// for as long as its member completes quorum checks, however slowly.
const (
	// slowLeaderGrace is the longest time that a slow leader may go without completing one.
	slowLeaderGrace = 2 * time.Second
	// downloadGrace is longer, because checks queue behind a download that fills the link.
	downloadGrace = 5 * time.Second
	// downloadIdle is the pause after which a download is taken to have ended.
	downloadIdle = time.Second
)

// stateGone labels the connections to an address that is no longer a member's.
const stateGone prober.State = "gone"

// action is what to do with a connection.
type action int

const (
	keep       action = iota
	spare             // Keep it although its member is ejected, and decide again soon.
	disconnect        // Hold it, and then close it. See hold.go.
)

// link is what the rules know about a connection.
type link struct {
	endpoint    string    // As it was dialled.
	remote      string    // The IP address and port that it reached.
	progress    time.Time // When a download last advanced.
	lastRequest time.Time // When bytes of the client last passed to the member. It is zero if they cannot have been a write.
}

// decide returns what to do with a connection, and because of which member.
//
// A connection has to leave if its member is ejected, draining or removed, and a better member has a quorum. One to
// an ejected member is spared while a reconnect would only do harm: see [isSlowLeader] and [link.isDownloading].
func (v View) decide(now time.Time, l link) (action, prober.Member) {
	result, cause := keep, prober.Member{}
	for _, m := range v.possibleMembers(l) {
		if !outranked(rankOf(m), v.Members) {
			continue
		}
		// Slow checks start with the ejection, so the time before it does not count.
		stalled := min(now.Sub(m.Since)-v.stallTolerance, now.Sub(m.SlowPass))
		if m.State != prober.Unhealthy || !isSlowLeader(m, stalled) && !l.isDownloading(now, m, stalled) {
			return disconnect, m
		}
		result, cause = spare, m
	}
	return result, cause
}

// possibleMembers returns the members that a connection may lead to. Through a load balancer it may be any.
func (v View) possibleMembers(l link) []prober.Member {
	for _, address := range []string{l.endpoint, l.remote} {
		if i := indexOf(v.Members, address); i >= 0 {
			return v.Members[i : i+1]
		}
	}
	if slices.Contains(v.Shared, l.endpoint) {
		return v.Members
	}
	return []prober.Member{{Endpoint: l.endpoint, State: stateGone}}
}

// isSlowLeader reports whether m still leads, is reachable and has been stalled, without completing a quorum check, for
// less than slowLeaderGrace. It will then answer the writes in flight, and they would wait for it through any other member
// too. Once it has lost the leadership, its connections have to leave.
func isSlowLeader(m prober.Member, stalled time.Duration) bool {
	return m.Leads && !m.Unreachable && stalled < slowLeaderGrace
}

// isDownloading reports whether a large response or a snapshot has kept arriving since m began to miss checks. It may
// be their cause. After a reconnect it would start over, and get the next member ejected as well.
//
// A download counts until it pauses for downloadIdle, or until m has completed no quorum check for downloadGrace. See
// downloadStep for what counts as its progress.
func (l link) isDownloading(now time.Time, m prober.Member, stalled time.Duration) bool {
	return l.progress.After(m.Since) && now.Sub(l.progress) < downloadIdle && stalled < downloadGrace
}
