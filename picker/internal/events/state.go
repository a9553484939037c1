package events

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/prober/incident"
)

// refusalsForState has the errors with which etcd refuses a sound request, while its quorum checks pass. They are found by
// their text, because etcd's lock service gives them the code Unknown.
var refusalsForState = map[string]incident.Event{
	rpctypes.ErrNoSpace.Error(): {
		Reason: NoSpace, UnderAlarm: true, Detail: "etcd refuses writes, because its database is full",
		Remedy: "compact the history and defragment each member, or raise --quota-backend-bytes, and then run etcdctl alarm disarm",
	},
	rpctypes.ErrCorrupt.Error(): {
		Reason: Corrupt, UnderAlarm: true, Detail: "etcd refuses writes, because a member has a CORRUPT alarm",
		Remedy: "find that member with etcdctl alarm list, replace it, and then run etcdctl alarm disarm",
	},
	rpctypes.ErrTooManyRequests.Error(): {
		Reason: TooManyRequests, Detail: "etcd refuses writes, because it cannot apply them as fast as they arrive",
		Remedy: "check the member's disk and CPU, and look for a client that writes too much",
	},
}

// refusedForState describes an error that the state of the cluster has caused.
func refusedForState(err error) (e incident.Event, isForState bool) {
	e, isForState = refusalsForState[rpctypes.ErrorDesc(err)]
	if rpc.WasDroppedByRaft(err) {
		e, isForState = incident.Event{Reason: Unavailable}, true
	}
	e.Action = incident.Failed
	e.Weight = incident.Serious
	return e, isForState
}
