package picker

import (
	"slices"

	"github.com/quorumwise/quorumwise/picker/internal/conns"
	"github.com/quorumwise/quorumwise/picker/internal/monitor"
	"github.com/quorumwise/quorumwise/picker/internal/route"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
	"github.com/quorumwise/quorumwise/prober/discovery"
)

// furtherSets are the connections with which the gateway outgrows a limit of streams, by the group that package route has
// asked for. They go by the discovery, the checks and the log of the first set. Each method follows its equivalent there.
type furtherSets map[route.GroupID]*conns.Set

// connect opens and closes sets so that each wanted group has one, and connects them to the members that the first set uses.
func (f furtherSets) connect(first *conns.Set, wanted []route.GroupID, found *discovery.Result, wake *schedule.Schedule) {
	for id, set := range f {
		if !slices.Contains(wanted, id) {
			set.Close()
			delete(f, id)
		}
	}
	for _, id := range wanted {
		if f[id] == nil {
			f[id] = first.NewFurther()
		}
		f[id].Observe(found.Cluster, wake)
		f[id].Connect(found)
	}
}

// addUsage has the members checked for what these connections carry too.
func (f furtherSets) addUsage(usage *monitor.Usage, snapshot *prober.Snapshot, wake *schedule.Schedule) {
	for _, set := range f {
		uses, sawChange := set.TakeUsage(snapshot, wake)
		usage.Members = append(usage.Members, uses...)
		usage.SawChange = usage.SawChange || sawChange
	}
}

// repair replaces the connections that do not work, and returns the resulting state of each group.
func (f furtherSets) repair(snapshot *prober.Snapshot, wake *schedule.Schedule) map[route.GroupID]route.Topology {
	topologies := make(map[route.GroupID]route.Topology, len(f))
	for id, set := range f {
		set.Repair(snapshot, wake)
		topologies[id] = set.Topology(snapshot)
		set.AdmitCalls()
	}
	return topologies
}
