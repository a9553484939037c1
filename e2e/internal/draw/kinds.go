package draw

import "slices"

// These are settings, but reports and trades treat them as kinds of fault.
const (
	LimitedStreams Kind = "the members limit streams"
	Relayed        Kind = "the gateway relays TCP"
)

// Kinds are all that [Plan.Kinds] can return.
var Kinds = []Kind{
	Stall, StallInTurn, Partition, Restart, Snapshot, RestartAndLead, RollingRestart, Replacement, Drain, LeaderMove,
	StallAll, Outage, QuorumLost, SlowDisks, FullDatabase, CorruptAlarm,
	NetworkGone, NATForgets, TargetRepliesLost, AllRepliesLost, NarrowLink, LargePacketsLost, FullLinks,
	UsersChange, PasswordReset, GatewayRestart, LimitedStreams, Relayed,
}

// Kinds returns each kind of fault that the plan has, in the order in which they begin.
func (p Plan) Kinds() (kinds []Kind) {
	if p.StreamLimit > 0 {
		kinds = append(kinds, LimitedStreams)
	}
	if p.Entry == Gateway {
		kinds = append(kinds, Relayed)
	}
	for _, f := range p.Faults {
		if !slices.Contains(kinds, f.Kind) {
			kinds = append(kinds, f.Kind)
		}
	}
	return kinds
}
