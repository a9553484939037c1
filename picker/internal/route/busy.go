package route

import (
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober"
)

// Near saturation, checks wait behind the calls and are late. If we left each member for that, its reads would be done
// twice, and its load would saturate the next one. But a linearizable read that is answered shows a quorum as well as a
// check does. So a member that misses its checks is only *busy* while it answers at its usual pace. It keeps its
// linearizable reads, and its share of new ones. That does not hold for a member that is slow while the others are idle.
// testdata/busy.txt has examples.

const (
	// paceFactor is how many times its usual latency a busy member may go without an answer. etcd answers reads in batches.
	paceFactor = 4
	// slownessFactor is how many times the latency of the other members the usual latency of a busy member may be.
	slownessFactor = 3
	// maxPause is etcd's default election timeout. A member that reports no leader has been without one for that long, and
	// so does not count as busy.
	maxPause = time.Second
	// pausesPerTimeout leaves a read the time to be answered by another member, which is probably busy too.
	pausesPerTimeout = 3
)

func missesChecks(m prober.Member) bool {
	return m.State == prober.Suspect || m.State == prober.Unhealthy
}

// busyUntil returns until when a member that misses its checks counts as busy for a request. On a fast cluster, that is a
// few milliseconds after its last answer. A read that needs no quorum could be stale there, so it has to rely on the checks.
func busyUntil(pace inflight.Pace, r rpc.Request) time.Time {
	if r.Kind != rpc.Read || r.NeedsNoQuorum() {
		return time.Time{}
	}
	pause := min(paceFactor*pace.UsualRead, maxPause)
	if r.Timeout > 0 {
		pause = min(pause, r.Timeout/pausesPerTimeout)
	}
	return pace.LastServed.Add(pause)
}

// loadedPace returns the pace of a member, with no more latency than the load of the cluster explains. Otherwise each late
// answer of a member with a slow link to its peers would earn it the next reads.
func (r *routes) loadedPace(c candidate) inflight.Pace {
	var slowestOther time.Duration
	for _, other := range r.calls {
		slowestOther = max(slowestOther, other.conn.Pace().UsualRead)
	}
	pace := c.conn.Pace()
	pace.UsualRead = min(pace.UsualRead, slownessFactor*slowestOther)
	return pace
}

// appendReaders appends the members that may get a read: those with the best rank, and those that are only busy.
func (r *routes) appendReaders(to []*candidate, now time.Time, read rpc.Request) []*candidate {
	for i := range r.calls {
		to = append(to, &r.calls[i])
	}
	for i := range r.failing {
		if c := &r.failing[i]; now.Before(busyUntil(r.loadedPace(*c), read)) {
			to = append(to, c)
		}
	}
	return to
}
