// Package habit is for the seeded search, and describes what the workload of a simulated seed does besides its standard
// work. That includes what the judge has to know about it. Package load acts on it, and package judge checks the
// outcome.
//
// The habits of a client on the wire, which the twin test draws too, are in package wire.
package habit

import (
	"time"

	"github.com/quorumwise/quorumwise/e2e/internal/wire"
)

// Set is the habits of one application. The zero value has none.
type Set struct {
	// Pace lets the application rest. Nil keeps it busy. It reaches only an application of the same process.
	Pace *Pace `json:"-"`
	// Sparse makes the standard workers pause longer between two calls, which saves CPU time.
	Sparse bool
	// Contended makes the standard workers hold their lock for longer than they pause, so that each waits for the other.
	Contended bool
	// Jobs adds a worker that does not repeat a failed Unlock or Resign, if the application takes locks at all.
	Jobs bool
	// LargeReadSize, if positive, is the size in bytes of the value of [LargeKey], which a worker reads at a fixed rate.
	LargeReadSize int

	STM          bool          // transfer between two keys by concurrency.NewSTM
	Ordering     bool          // read serializably through clientv3/ordering
	ReadBack     bool          // write, and read serializably at the revision of that write
	LockRPCs     bool          // contend for locks by the Lock and Campaign RPCs; the Stubs do it if there are any
	LockDeadline time.Duration // of those calls, which are then repeated with the same lease; 0: none
	ReadPause    time.Duration // one more watch has a reader that pauses for so long, again and again

	Haste  LockHaste
	Rare   RareCalls
	Health Questions
	Stubs  Stubs

	Leases     HeldLeases
	Lists      Lists
	Latecomers Latecomers
}

// LargeKey is written once, before the applications start.
const LargeKey = "/large-read"

// LockHaste brings the calls of one lease closer together, so that one can change the key of another. With the zero
// value, a contender pauses between two calls and gives each Unlock or Resign the usual deadline.
type LockHaste struct {
	// NoPause repeats a Lock or Campaign in the instant in which it has reached [Set.LockDeadline].
	NoPause bool
	// Overlap repeats it so long before that deadline, while it is still running. It must be less than the deadline.
	Overlap time.Duration
	// UnlockDeadline is that of the first Unlock or Resign of each turn. If it passes, the call is repeated at once.
	UnlockDeadline time.Duration
}

// RareCalls are all that one more client does, so that it rests between them.
type RareCalls struct {
	Every    time.Duration // 0: there is no such client
	Deadline time.Duration
	Writes   bool // Put instead of Get
}

// Questions are calls of client.Health and client.Warnings. Only the library can be asked.
type Questions struct {
	Every time.Duration // 0: nobody asks
	Idle  bool          // they go to one more client, which makes no calls
}

// Stubs are clients of gRPC or JSON, as other languages write them. There is one for each member. It connects to the
// gateway if the application has one, and otherwise to that member alone. Each reads and writes, keeps a lease, and has
// a stream for each watch.
type Stubs struct {
	// Wire is the same for all of them, because the judge compares workers by their kind. They have only one lasting
	// watch, so Usage.Cancel means nothing to them, and a shared stream is no different from a stream for each watch.
	Wire      wire.Habits
	HalfClose bool // a watch half-closes its stream after the creation request
	ReadBack  bool // serializable reads, new watches and lease lists follow writes
	Hasty     bool // cancel and progress requests are sent before the watch has been created
	Abandoned int  // so many watches of the first client are cancelled, and their streams only half-closed
}

// Exist reports whether the application has such clients.
func (s Stubs) Exist() bool { return s.Wire.API != "" }
