package draw

import (
	"slices"
	"time"

	"github.com/quorumwise/quorumwise/e2e/load"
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
	// Such a seed has a TTL of 15 s. Only a fault of over two thirds of that shows whether the renewals in it have counted.
	lengths := weights[time.Duration]{3 * time.Second: 1, 7500 * ms: 1, 11 * time.Second: 3, 13 * time.Second: 1}
	fault := Fault{
		Kind: choose(seed, "whose replies are lost", weights[Kind]{TargetRepliesLost: 1, AllRepliesLost: 2}),
		For:  choose(seed, "length of the lost replies", lengths),
	}
	place := len(p.Faults)
	if p.Faults[place-1].Kind.isLast() {
		place--
	}
	p.Faults = slices.Insert(p.Faults, place, fault)
}

// addLeasesForLostReplies adds one lease after another, so that the fault meets them at every point between two renewals.
func (p *Plan) addLeasesForLostReplies() {
	if p.Has(TargetRepliesLost, AllRepliesLost) {
		p.Habits.Latecomers.Leases = true
		p.Habits.Leases.TTL = 3 * load.LeaseTTL
	}
}
