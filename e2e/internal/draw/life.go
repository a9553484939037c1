package draw

import (
	"fmt"
	"time"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

// Life is an event in the life of a cluster. It follows the faults and the recorded workload, whose rules assume that
// etcd forgets nothing, and so only the recovery check judges it. The zero value is no event.
type Life struct {
	Event LifeEvent
	Down  time.Duration // The members that it affects are down for so long.

	// These are for a restore.
	Past    bool // The cluster has a long log and has been restarted before the applications start.
	Options cluster.RestoreOptions

	// These are for a move.
	DNSDelay time.Duration // The name follows a member so long after its start.
	Stranger bool          // A member of another cluster takes the old address.
}

// LifeEvent is the kind of a [Life].
type LifeEvent string

// The events.
const (
	NoLifeEvent LifeEvent = ""
	AllRestart  LifeEvent = "all members restart"
	Restore     LifeEvent = "the cluster is restored from a snapshot"
	OneMoves    LifeEvent = "a member moves to a new address"
	AllMove     LifeEvent = "each member in turn moves to a new address"
)

// RevisionBump is what the manual advises for a restore.
const RevisionBump = 1_000_000_000

// drawLife suits the event to the rest of the plan, and changes nothing of that.
func (p Plan) drawLife(seed uint) Life {
	life := Life{Event: choose(seed, "life event", p.possibleLifeEvents())}
	if life.Event == NoLifeEvent {
		return life
	}
	// The gateway hides the short outages from its clients, and ends their streams in the long one.
	life.Down = choose(seed, "life outage", weights[time.Duration]{0: 2, 2 * time.Second: 2, 10 * time.Second: 1})
	switch life.Event {
	case Restore:
		life.Past = chance(seed, "past", 0.7)
		life.Options.NewClusterID = chance(seed, "new cluster id", 0.5)
		life.Options.BumpRevision = choose(seed, "revision bump", weights[uint64]{0: 1, RevisionBump: 1})
	case OneMoves, AllMove:
		life.DNSDelay = choose(seed, "dns delay", weights[time.Duration]{0: 1, 5 * time.Second: 2, 30 * time.Second: 1})
		// No client can tell its only member from a stranger, and with TLS none would talk to one.
		life.Stranger = life.Event == OneMoves && p.Members > 1 && !p.TLS && chance(seed, "stranger", 0.7)
	}
	return life
}

func (p Plan) possibleLifeEvents() weights[LifeEvent] {
	events := weights[LifeEvent]{NoLifeEvent: 4}
	if p.Obstacle.PreventsConnections() {
		return events // Every event ends connections.
	}
	events[AllRestart], events[Restore] = 1, 2
	if p.Auth {
		events[Restore] = 6 // Most of what a restore breaks concerns tokens.
	}
	if p.Topology == cluster.DNS {
		events[OneMoves], events[AllMove] = 5, 3 // Other clients have no name that could follow the member.
	}
	return events
}

// String describes the event, and is empty if there is none.
func (l Life) String() string {
	return list(string(l.Event), when(l.Down > 0, fmt.Sprint("down for ", l.Down)), when(l.Past, "with a past"),
		when(l.Options.BumpRevision > 0, "with a revision bump"), when(l.Options.NewClusterID, "with a new cluster ID"),
		when(l.DNSDelay > 0, fmt.Sprint("DNS follows after ", l.DNSDelay)), when(l.Stranger, "another cluster takes the old address"))
}
