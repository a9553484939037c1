package draw

import "slices"

// LimitedStreams is a setting, but reports and trades treat it as a kind of fault.
const LimitedStreams Kind = "the members limit streams"

// Kinds are all that [Plan.Kinds] can return.
var Kinds = []Kind{
	Stall, StallInTurn, Partition, Restart, Snapshot, RestartAndLead, RollingRestart, Replacement, Drain, LeaderMove,
	StallAll, Outage, QuorumLost, SlowDisks, FullDatabase, CorruptAlarm,
	NetworkGone, NATForgets, TargetRepliesLost, AllRepliesLost, NarrowLink, LargePacketsLost, FullLinks,
	UsersChange, PasswordReset, GatewayRestart, LimitedStreams,
}

// Kinds returns each kind of fault that the plan has, in the order in which they begin.
func (p Plan) Kinds() (kinds []Kind) {
	if p.StreamLimit > 0 {
		kinds = append(kinds, LimitedStreams)
	}
	for _, f := range p.Faults {
		if !slices.Contains(kinds, f.Kind) {
			kinds = append(kinds, f.Kind)
		}
	}
	return kinds
}
