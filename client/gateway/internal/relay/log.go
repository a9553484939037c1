package relay

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// These are the reasons for which the relay closes a connection.
const (
	memberLeft incident.Reason = "member_left"
	noMember   incident.Reason = "no_member"
)

func init() { incident.Declare(incident.Ended, incident.Connection, memberLeft, noMember) }

func (c *connection) attrs() []slog.Attr {
	attrs := []slog.Attr{slog.String("endpoint", c.endpoint)}
	if c.client != nil {
		attrs = append(attrs, slog.String("client", c.client.RemoteAddr().String()))
	}
	return attrs
}

// noteHeld reports a connection that has to leave its member. The gateway's own connections for HTTP can be idle, so only
// that of a client begins an incident by itself.
func (c *connection) noteHeld(log *incident.Log, member prober.Member, hold time.Duration) {
	e := incident.Event{Action: incident.Ended, Kind: incident.Connection, Reason: memberLeft}
	if c.client != nil {
		e.Weight = incident.Serious
	}
	if c.client != nil && hold > quorumWriteTime {
		e.Detail = "a relayed connection to a lost member passes no more requests, and is closed within 7 s, when its writes have had their time"
		e.Remedy = "give leases a TTL of at least 15 s, or let the gateway forward calls, which fail over at once"
	}
	log.Note(e, append(c.attrs(), slog.String("state", string(member.State)))...)
}

func (c *connection) noteSpared(log *incident.Log) {
	if !c.wasSpared {
		c.wasSpared = true
		log.Debug("a relayed connection stays at an ejected member, which is a slow leader or is sending a large response", c.attrs()...)
	}
}

// noteUnserved reports a client for which no member has accepted a connection, unless the gateway is stopping.
func (r *Relay) noteUnserved(ctx context.Context, client net.Conn) {
	r.mu.Lock()
	log := r.view.Incidents
	r.mu.Unlock()
	if ctx.Err() == nil {
		log.Note(incident.Event{
			Action: incident.Ended, Kind: incident.Connection, Reason: noMember, Weight: incident.Serious, Client: client.RemoteAddr().String(),
		})
	}
}
