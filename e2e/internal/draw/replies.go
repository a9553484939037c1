package draw

import (
	"slices"
	"time"
)

// In these faults requests still arrive, so etcd applies writes and renews leases without the applications' knowledge.
// TCP delivers the replies when the fault ends.
const (
	TargetRepliesLost Kind = "the target's replies are lost"
	AllRepliesLost    Kind = "all replies are lost"
)

// drawLostReplies adds such a fault to some seeds. It comes as late as the official client is still at the target.
func (p *Plan) drawLostReplies(seed uint) {
	if !p.Scaled || !chance(seed, "replies lost", 0.2) {
		return
	}
	fault := Fault{
		Kind: choose(seed, "whose replies are lost", weights[Kind]{TargetRepliesLost: 1, AllRepliesLost: 1}),
		For:  choose(seed, "length of the lost replies", weights[time.Duration]{time.Second: 1, 3 * time.Second: 2, 7500 * ms: 2, 12 * time.Second: 1}),
	}
	place := len(p.Faults)
	if p.Faults[place-1].Kind.isLast() {
		place--
	}
	p.Faults = slices.Insert(p.Faults, place, fault)
}
