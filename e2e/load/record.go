package load

import "time"

// What is the kind of a [Record].
type What string

// What an application does and sees.
const (
	Get          What = "get"          // a linearizable read
	Put          What = "put"          // a write
	Txn          What = "txn"          // a write if the key's mod revision is still Expect
	Event        What = "event"        // a watch delivered a change
	Granted      What = "granted"      // a lease was granted and its key written; Value names the lease
	Renewed      What = "renewed"      // a lease was renewed
	Lost         What = "lost"         // a lease that its owner wanted to keep is gone
	Locked       What = "locked"       // a lock was asked for at Begin and got at End; Value names the holder's lease
	Unlocked     What = "unlocked"     // it was given back: asked for at Begin
	Disconnected What = "disconnected" // a connection of the client ended that had been made at Begin; Value is the address
	Closed       What = "closed"       // the client was closed; Value: goroutines that it left behind

	QuietOpened What = "quiet-opened" // a watch of [QuietKey] was created; Value is the member's ID in hex
	QuietEvent  What = "quiet-event"  // it delivered revision Rev, or an empty response if that is 0
	QuietEnded  What = "quiet-ended"  // it ended early; Value is the error
)

// Record is one thing that an application did or saw.
type Record struct {
	Worker string    `json:"w"` // the goroutine, as "get 1" or "watch 2"; it does one thing after another, apart from overlapping Lock and Campaign calls
	What   What      `json:"k"`
	Begin  time.Time `json:"b"`
	End    time.Time `json:"e"`
	Key    string    `json:"key,omitempty"`
	Value  string    `json:"v,omitempty"`      // written, or found; no two writes of a key have the same
	Rev    int64     `json:"rev,omitempty"`    // of a write and an event its own, of what was found that of its last change; 0: not known, or no such key
	Expect int64     `json:"expect,omitempty"` // Txn: the mod revision that was compared
	Other  bool      `json:"other,omitempty"`  // Txn: the comparison failed, nothing was written; Value and Rev are what was found
	Delete bool      `json:"delete,omitempty"` // Event: the key was deleted
	Err    string    `json:"err,omitempty"`    // what failed
	Maybe  bool      `json:"maybe,omitempty"`  // the write failed, but may happen all the same

	// Only events of [BusyKey] have these.
	Member  uint64 `json:"member,omitempty"`  // the ID of the member that sent it
	PrevKV  bool   `json:"prevKV,omitempty"`  // the watch asked for previous values
	PrevRev int64  `json:"prevRev,omitempty"` // the revision of the previous value; 0 if none came

	Excepted string `json:"excepted,omitempty"` // the documented exception that the judge has applied to it
}

// Change is one change in the store's own history.
type Change struct {
	Rev    int64
	Key    string
	Value  string
	Delete bool
}

// Play is everything that was seen in one scenario.
type Play struct {
	Began, Fault, Healed, Ended time.Time           // Fault: its first moment; Healed: the end of the last one
	Apps                        map[string][]Record // by client: Ours, Official; in the order of End
	History                     []Change            // of the store, in order, from its first revision to the end
	Beats                       []time.Time         // when the cluster answered a write of somebody whom no fault touches, in order
	Elections                   int                 // how far the Raft term rose from the fault on
}

// The two clients.
const (
	Ours     = "quorumwise"
	Official = "official client"
)
