package load

import "time"

// What is the kind of a [Record].
type What string

// These are the kinds of record.
const (
	// Get is a linearizable read.
	Get What = "get"
	// Put is an unconditional write.
	Put What = "put"
	// Txn is a compare-and-swap, which writes if the key's mod revision is still [Record.Expect].
	Txn What = "txn"
	// Event is a change that a watch delivered, or the error that ended the watch.
	Event What = "event"
	// Granted is a lease grant, followed by the write of a key with that lease. Value is the lease ID in hex.
	Granted What = "granted"
	// Renewed is a successful lease renewal.
	Renewed What = "renewed"
	// Lost is the loss of a lease that its owner was still trying to renew.
	Lost What = "lost"
	// Locked is a lock call, which has acquired the lock at End unless it failed. Value identifies the caller's lease.
	Locked What = "locked"
	// Unlocked is an unlock call. The worker stopped relying on the lock at Begin.
	Unlocked What = "unlocked"
	// Disconnected is the end of a connection that the client had opened at Begin. Value is the remote address.
	Disconnected What = "disconnected"
	// Closed is the closing of the client. Value describes any leaked goroutines.
	Closed What = "closed"

	// QuietOpened is the creation of a watch of [QuietKey]. Value is the member's ID in hex.
	QuietOpened What = "quiet-opened"
	// QuietEvent is an event of such a watch at revision Rev, or an empty response if Rev is zero.
	QuietEvent What = "quiet-event"
	// QuietEnded is the premature end of such a watch. Value is the error.
	QuietEnded What = "quiet-ended"
)

// Record is one entry of an application's history: a call with its result, or an event that the application observed.
// Fields that do not apply to its kind are zero.
type Record struct {
	// Worker names the goroutine, such as "get 1" or "watch 2". A worker's operations are sequential, except that Lock
	// and Campaign calls can overlap.
	Worker string `json:"w"`
	// What is the kind of operation or event.
	What What `json:"k"`
	// Begin is the time at which the call started. For an event without a duration, it equals End.
	Begin time.Time `json:"b"`
	// End is the time at which the call returned or the event was observed.
	End time.Time `json:"e"`
	// Key is the key, or the name of the lock.
	Key string `json:"key,omitempty"`
	// Value is the value that was written or read, unless the constant for What gives it another meaning. No two writes
	// of a key have the same value.
	Value string `json:"v,omitempty"`
	// Rev is the revision of a write or event, or the mod revision of a key that was read. It is zero if the revision
	// is unknown or the key does not exist.
	Rev int64 `json:"rev,omitempty"`
	// Expect is the mod revision that a [Txn] compared.
	Expect int64 `json:"expect,omitempty"`
	// Other reports that a Txn's comparison failed, so that nothing was written. Value and Rev then describe the key as
	// the Txn read it.
	Other bool `json:"other,omitempty"`
	// Delete reports that an [Event] is a deletion.
	Delete bool `json:"delete,omitempty"`
	// Err is the error message. It is empty after a success.
	Err string `json:"err,omitempty"`
	// Maybe reports that the outcome of a failed write is unknown: etcd may have applied it, or may still do so.
	Maybe bool `json:"maybe,omitempty"`

	// Member is the ID of the member that sent the event. It is set only for events of [BusyKey].
	Member uint64 `json:"member,omitempty"`
	// PrevKV reports that the watch asked for previous values. It is set only for events of BusyKey.
	PrevKV bool `json:"prevKV,omitempty"`
	// PrevRev is the mod revision of the previous value in an event of BusyKey, or zero if the event had none.
	PrevRev int64 `json:"prevRev,omitempty"`

	// Excepted names the documented exception that excuses this failure or wait, if there is one. It is set when the
	// run is judged.
	Excepted string `json:"excepted,omitempty"`
}

// Change is one put or deletion in etcd's revision history.
type Change struct {
	// Rev is the revision of the change.
	Rev int64
	// Key is the key that changed.
	Key string
	// Value is the new value, without trailing spaces.
	Value string
	// Delete reports whether the key was deleted.
	Delete bool
}

// Play is the recorded history of one run of a scenario. It is the input of package judge.
type Play struct {
	// Began is the time at which the applications were started.
	Began time.Time
	// Fault is the time at which the first fault began.
	Fault time.Time
	// Healed is the time at which the last fault ended.
	Healed time.Time
	// Ended is the time at which the final write succeeded. See [FinalValue].
	Ended time.Time
	// Apps holds each application's records under the key [Ours] or [Official], ordered by [Record.End].
	Apps map[string][]Record
	// History lists all changes that etcd applied to keys under "/", in revision order.
	History []Change
	// Beats lists, in order, the times at which etcd acknowledged a periodic write under [BeatPrefix]. Those writes
	// bypass the network faults, so a long gap means that the cluster was unavailable.
	Beats []time.Time
	// Elections is the increase of the Raft term since the first fault began.
	Elections int
	// Recovery holds each application's results of [App.CheckRecovery], which follows Ended. A record's Worker is a watch
	// or a client, its Key says what was checked, and its Err is empty if that has worked. The check ends as soon as
	// quorumwise has passed, so the official client's results can be unfinished.
	Recovery map[string][]Record `json:",omitempty"`
}

// These names identify the two clients that a scenario compares. They are values of [Config.Client] and keys of
// [Play.Apps].
const (
	// Ours stands for quorumwise. As a key, it also stands for a client behind the quorumwise gateway.
	Ours = "quorumwise"
	// Official stands for clientv3 without quorumwise.
	Official = "official client"
)
