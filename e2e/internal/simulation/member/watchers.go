package member

import (
	"math"
	"reflect"
	"time"
	"unsafe"

	_ "go.etcd.io/etcd/server/v3/storage/mvcc" // for go:linkname
)

// etcd's loop for watchers that are behind pauses between two batches for as long as the first took. That is no time
// in a bubble, and a ticker panics at zero. So that loop is put to sleep, and the same work is driven from here.

//go:linkname resyncPeriod go.etcd.io/etcd/server/v3/storage/mvcc.watchResyncPeriod
var resyncPeriod time.Duration

//go:linkname syncWatchers go.etcd.io/etcd/server/v3/storage/mvcc.(*watchableStore).syncWatchers
func syncWatchers(store unsafe.Pointer) (stillBehind int)

var etcdResyncPeriod = resyncPeriod

func stopResyncLoop() { resyncPeriod = math.MaxInt64 / 4 }

// batchTime is how long a batch of watchers is said to take.
const batchTime = 2 * time.Millisecond

func (m *member) catchUpWatchers() {
	store := reflect.ValueOf(m.server.KV()).UnsafePointer()
	timer := time.NewTimer(etcdResyncPeriod)
	for before := math.MaxInt; ; {
		select {
		case <-m.server.StoppingNotify():
			return
		case <-timer.C:
		}
		if behind := syncWatchers(store); behind > 0 && behind < before {
			before = behind
			timer.Reset(batchTime)
		} else {
			before = math.MaxInt
			timer.Reset(etcdResyncPeriod)
		}
	}
}
