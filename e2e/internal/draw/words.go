package draw

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// String describes the plan in four sentences, and a fifth for its [Life].
func (p Plan) String() string {
	deployment := list(fmt.Sprint("cluster of ", p.Members), "topology "+string(p.Topology),
		when(p.TLS, "TLS"), when(p.Auth, "passwords"), when(p.JWT, "JWT"), when(p.Shims, "shims"),
		when(p.StreamLimit > 0, fmt.Sprintf("a limit of %d streams", p.StreamLimit)),
		when(!p.Timers.AreDefault(), fmt.Sprintf("an election timeout of %v with heartbeats every %v", p.Timers.ElectionTimeout, p.Timers.HeartbeatInterval)),
		fmt.Sprintf("%d ms RTT", p.RTT.Milliseconds()), p.Peers.String(), string(p.Entry),
		when(p.App.CheckInterval > 0, fmt.Sprint("checks every ", p.App.CheckInterval)))
	application := list(fmt.Sprintf("%d watch%s on one stream", p.App.Watches, when(p.App.Watches > 1, "es")),
		when(p.App.Prefixes, "prefixes"), when(p.Deletes, "deletes"), when(p.App.PrevKV, "PrevKv"),
		when(p.ValueSize > 0, fmt.Sprintf("%d kB values with a %d kB receive limit", p.ValueSize/1000, p.App.MaxReceive/1000)),
		fmt.Sprintf("%g s deadlines", p.App.Deadline.Seconds()),
		when(p.Habits.Sparse, "fewer calls"), when(p.App.Leases, "leases"), when(p.App.Locks, "locks"), when(p.App.Interceptors, "interceptors"), describeHabits(p.Habits), p.describeScale())
	latent := list(string(p.Obstacle), when(p.Compacted, "history is compacted"),
		when(p.Compaction > 0, fmt.Sprint("automatic compaction keeps ", p.Compaction)), when(p.Lag > 0, fmt.Sprint("a follower lags by ", p.Lag)),
		when(p.Quiet, "nobody writes during rests"), when(p.Bursts.For > 0, fmt.Sprint("rests have a burst every ", p.Bursts.After)))
	var faults []string
	for _, f := range p.Faults {
		if f.Rest > 0 {
			faults = append(faults, fmt.Sprint("a rest of ", f.Rest))
		}
		faults = append(faults, p.Describe(f.Kind)+when(f.For > 0, fmt.Sprintf(" for %g s", f.For.Seconds()))+when(f.AtRest, " (at rest)"))
	}
	if p.FinalRest > 0 {
		faults = append(faults, fmt.Sprint("a rest of ", p.FinalRest))
	}
	return fmt.Sprintf("Deployment: %s. Application: %s. Latent: %s. Faults, with %s as the target: %s.%s", deployment, application,
		cmp.Or(latent, "nothing"), cmp.Or(when(p.TargetLeads, "the leader"), "a follower"), strings.Join(faults, ", then "),
		when(p.Life.Event != NoLifeEvent, fmt.Sprintf(" Afterwards: %s.", p.Life)))
}

// Describe says what a kind of fault does in this plan. The text of a kind is part of its draw, and so cannot vary.
func (p Plan) Describe(kind Kind) string {
	if kind == RestartAndLead && p.Topology.Shared() {
		return "the target restarts as a follower and then leads"
	}
	return string(kind)
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func list(items ...string) string {
	return strings.Join(slices.DeleteFunc(items, func(item string) bool { return item == "" }), ", ")
}
