package route

import (
	"log/slog"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/leaselog"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

// This file has the debug lines about connections, and about the calls that have to wait for one.

func (v verdict) String() string {
	return [...]string{
		keep: "keep all calls", moveReads: "move reads and watches", bypass: "move reads and resumable streams",
		vacate:  "move reads and streams, and let writes finish",
		abandon: "move reads and streams, and end writes without a deadline", retire: "move or end all calls", eject: "move or end all calls",
	}[v]
}

func logVerdict(c candidate, v verdict, calls int) {
	c.conn.Debug("the plan for the calls on a connection has changed", slog.String("plan", v.String()), slog.Int("calls", calls),
		slog.String("state", string(c.health.State)), slog.Bool("answers_pings", !c.isSilent()), slog.String("reason", c.health.Reason))
}

func logLinkChange(conn *inflight.Conn, before, after link) {
	switch {
	case after.connected() && after.picker != before.picker:
		conn.Debug("a connection is ready")
	case before.connected() && !after.connected():
		conn.Debug("a connection is lost")
	case after.failed && !before.failed:
		conn.Debug("an attempt to connect has failed")
	}
}

// noteHeld lets a call that is not placed find the log. It logs the wait once, unless that is only for the routine check
// before a write, or for a new client's connections.
func (p *picker) noteHeld(c *inflight.Call) {
	if c == untracked || !c.NoteHeld(p.shared) || !p.Incidents().LogsDebug() {
		return
	}
	var reason string
	switch {
	case len(p.calls) == 0:
		reason = "no member is connected"
	case c.Mutates() && !p.gate.doubted.IsZero():
		reason = "the leader is in doubt, so a write needs a quorum check first"
	case c.IsLasting() && !p.anyHasRoom():
		reason = "no connection has room for another stream"
	case c.Stream != nil && c.Stream.Elsewhere:
		reason = "no other member passes its checks"
	default:
		return
	}
	p.Incidents().Debug("a call or stream is not sent yet", slog.String("reason", reason))
}

// noteLeaseCall reports what the monitor of leases has to know before a call is sent, and even if it never is.
func (p *picker) noteLeaseCall(c *inflight.Call) {
	switch {
	case c.Revokes != 0:
		p.leases.OnRevocation(leaselog.ID(c.Revokes))
	case c.Kind == rpc.Keepalive && len(p.calls) == 0:
		p.leases.OnBlocked(time.Now())
	}
}
