package route

import (
	"slices"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/connectivity"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// connRecord is what the loop remembers about a connection between steps.
type connRecord struct {
	link
	health  prober.Member // as last known
	verdict verdict
	removed time.Time // when it ceased to be part of the topology
}

func (r *connRecord) candidate(conn *inflight.Conn) candidate {
	return candidate{conn: conn, health: r.health, link: r.link}
}

func (r *connRecord) update(now time.Time, s balancer.State, socket *dial.Socket) {
	r.failed = s.ConnectivityState == connectivity.TransientFailure
	switch {
	case s.ConnectivityState == connectivity.Ready:
		if !r.connected() && socket != nil {
			r.distance = now.Sub(socket.Dialed)
		}
		if r.picker != s.Picker {
			r.upSince = now // Each connection has its own picker.
		}
		r.picker, r.downSince, r.attempted = s.Picker, time.Time{}, true
	case r.connected():
		r.picker, r.downSince = nil, now
	case r.failed:
		r.attempted = true
	}
}

// judgeRemoved returns the verdict on a connection that is no longer one of the client's endpoints. Its calls stay for
// abandonAfter, and in any case until another endpoint is connected. They leave sooner if the connection is dead, or if its
// member is ejected at another endpoint. The wait is there because calls in flight usually finish, and the new endpoints may
// not work.
func (r *connRecord) judgeRemoved(all []candidate, busy bool, wake *schedule.Schedule) verdict {
	replaced := slices.ContainsFunc(all, candidate.connected) || !busy
	switch {
	case r.unresponsive && replaced:
		return vacate
	case slices.ContainsFunc(all, func(c candidate) bool { return c.health.ID == r.health.ID && judge(c, all, wake) == eject }):
		return retire // Its member fails at another endpoint, as when Sync has replaced a load balancer.
	case !wake.WakeIfPending(r.removed.Add(abandonAfter)) && replaced:
		return retire
	}
	return keep
}

// isDead reports whether a connection that was replaced as unresponsive may be closed although it still has calls. That is
// so once it has been silent for as long after its replacement as before it. TCP doubles its pauses, so until then a
// retransmission can still bring it back, with the writes that wait on it. Those also get their own time, see writes.go.
func (r *connRecord) isDead(t inflight.Traffic, wake *schedule.Schedule) bool {
	silence := r.removed.Sub(t.LastReceived)
	closeAt := schedule.Later(r.removed.Add(silence), abandonAllWritesAt(t.Calls))
	return r.unresponsive && silence > 0 && !wake.WakeIfPending(closeAt)
}
