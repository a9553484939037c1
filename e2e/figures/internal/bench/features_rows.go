package bench

import (
	"context"
	"fmt"
)

// The sizes of the lists, in keys of [listValueSize].
const (
	smallList = 1000
	largeList = 10_000
)

// memberMethod is the name of a gRPC method in the metrics of the members.
type memberMethod string

const (
	rangeMethod   memberMethod = "Range"
	txnMethod     memberMethod = "Txn"
	watchMethod   memberMethod = "Watch"
	renewalMethod memberMethod = "LeaseKeepAlive"
)

// preparation does what a turn needs but does not time, and returns the call that it repeats. The context ends after
// the turn.
type preparation func(context.Context, turnSetting) (caller, error)

// feature is a row of the table.
type feature struct {
	name       string
	concurrent int
	prepare    preparation
	// batch is the number of operations in one call, such as the events of one Put. Zero means one.
	batch int
	// reaches is set if grpc-proxy might answer by itself. Each operation must then bring a member one such message.
	reaches memberMethod
	// waitsForSync is set if calls wait for etcd's loop that serves history every 100 ms. Their turns are longer.
	waitsForSync bool
	// timesDirect, unless it is zero, is the multiple of the direct rate that the library and the gateway have to reach.
	timesDirect float64
}

func (f feature) String() string {
	if f.concurrent == 1 {
		return f.name
	}
	return fmt.Sprintf("%s, %d concurrent", f.name, f.concurrent)
}

// features begins with the rows that write nothing. The database file never shrinks, so a snapshot would otherwise
// depend on the rows before it.
var features = []feature{
	{name: "Get", concurrent: 1, prepare: gets, reaches: rangeMethod},
	{name: "Get", concurrent: 64, prepare: gets, reaches: rangeMethod},
	{name: "list of 1 MB", concurrent: 1, prepare: lists(smallList), reaches: rangeMethod},
	{name: "list of 10 MB", concurrent: 1, prepare: lists(largeList), reaches: rangeMethod},
	{name: "streamed list of 10 MB", concurrent: 1, prepare: streamedLists(largeList)},
	{name: "streamed list of 1 MB", concurrent: 6, prepare: streamedLists(smallList)},
	{name: "snapshot", concurrent: 1, prepare: snapshots},
	{name: "connect", concurrent: 1, prepare: connections, reaches: rangeMethod},

	{name: "Put of 100 B", concurrent: 1, prepare: puts(len(value))},
	{name: "Put of 100 B", concurrent: 64, prepare: puts(len(value))},
	{name: "Put of 100 KB", concurrent: 1, prepare: puts(100_000)},
	{name: "Txn", concurrent: 1, prepare: txns, reaches: txnMethod},

	{name: "open a watch, shared stream", concurrent: 1, prepare: watchesOnSharedStream, reaches: watchMethod},
	{name: "open a watch, new stream", concurrent: 1, prepare: watchesOnNewStreams, reaches: watchMethod},
	catchUpRow("catch up on 1 KB", 128, history{revisions: 10, keysPerRevision: 1, valueSize: len(value)}),
	catchUpRow("catch up on 1 MB", 16, history{revisions: 50, keysPerRevision: 20, valueSize: listValueSize}),
	eventRow("events, one watch", audience{watches: 1, keysPerRevision: 1}),
	eventRow("events, one watch, 100 in a revision", audience{watches: 1, keysPerRevision: 100}),
	eventRow("events, 100 watches of one key", audience{watches: 100, keysPerRevision: 1}),
	eventRow("events, 100 watches of their own ranges", audience{watches: 100, keysPerRevision: 100, ownRanges: true}),

	{name: "lease grant and revoke", concurrent: 1, prepare: grantsAndRevocations},
	{name: "lease renewals, shared stream", concurrent: 1, prepare: renewalsOnSharedStream, batch: renewalBatch, reaches: renewalMethod},

	{name: "Lock RPC, free", concurrent: 1, prepare: locks(1, newLockRPC)},
	{name: "Lock RPC, contended", concurrent: lockContenders, prepare: locks(lockContenders, newLockRPC)},
	handOverRow(2, 3),
	handOverRow(lockContenders, 1),
	{name: "Mutex, free", concurrent: 1, prepare: locks(1, newMutex)},
	{name: "Mutex, contended", concurrent: lockContenders, prepare: locks(lockContenders, newMutex)},
}

func catchUpRow(name string, concurrent int, h history) feature {
	return feature{name: name, concurrent: concurrent, prepare: h.catchUps, reaches: watchMethod, waitsForSync: true}
}

// handOverRow has long turns, because the waiters of etcd's own RPC wait for its loop that serves history.
func handOverRow(contenders int, timesDirect float64) feature {
	return feature{
		name: "Lock RPC, held for 1 ms", concurrent: contenders, prepare: locks(contenders, newHeldLockRPC),
		waitsForSync: true, timesDirect: timesDirect,
	}
}

func eventRow(name string, a audience) feature {
	return feature{name: name, concurrent: 1, prepare: a.events, batch: a.watches * a.eventsPerWatch()}
}
