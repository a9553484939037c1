package habit

import (
	"fmt"
	"slices"
	"strings"
)

// These are further values of load.What. They are untyped because package load imports this one.
const (
	// Rested says that the application made no call from Begin to End.
	Rested = "rested"
	// Transferred is an STM transaction. Value is the sum of the accounts that it read, which is always "0".
	Transferred = "transferred"
	// ReadBack is a call that should show revision Expect, which its worker has written or seen. Rev is the revision
	// that it showed, and Value names the call.
	ReadBack = "read back"
	// Exchanged is a request on a watch stream of its own, with the wait for its reply. Value names the request.
	Exchanged = "exchange"
	// Reported is one entry of client.Health. Key is the endpoint, Member its ID and Value the state.
	Reported = "reported"
	// Warned is one entry of client.Warnings. Key is the cause and Value the detail.
	Warned = "warned"
	// Unreleased is a failed Unlock or Resign that was not repeated. Key is the holder's key and Value the error.
	Unreleased = "unreleased"
	// LockGivenUp is a Lock or Campaign RPC that its caller has stopped waiting for. Key is the lock and Value the lease.
	LockGivenUp = "lock given up"
	// UnlockGivenUp is an Unlock or Resign RPC that has reached [LockHaste.UnlockDeadline]. It has the same fields.
	UnlockGivenUp = "unlock given up"
	// Displaced is what the judge makes of a Lock or Campaign RPC that has failed because another call with its lease
	// deleted their key. Key is the lock and Value the error.
	Displaced = "displaced"
	// Waited is added by the judge for a wait to which an exception applies. Key is the worker.
	Waited = "waited"
)

// ClosedSilently is the error in the record of a watch whose channel was closed without one.
const ClosedSilently = "the channel was closed without an error"

// Kind is the first word in the name of a worker.
type Kind string

// The standard workers that rules tell apart.
const (
	Get   Kind = "get"
	Put   Kind = "put"
	Txn   Kind = "txn"
	Watch Kind = "watch"
	Mutex Kind = "lock"
)

// The kinds of worker that habits add.
const (
	STM         Kind = "stm"
	Ordered     Kind = "ordered"
	Rereader    Kind = "rereader"
	SlowReader  Kind = "slow-reader"
	LargeReader Kind = "large-reader"
	Rare        Kind = "rare"
	Asker       Kind = "asker"
	LockRPC     Kind = "lockrpc"
	Campaign    Kind = "campaign"

	StubGet      Kind = "stub-get"
	StubPut      Kind = "stub-put"
	StubWatch    Kind = "stub-watch"
	StubLease    Kind = "stub-lease"
	StubRereader Kind = "stub-rereader"
	StubHasty    Kind = "stub-hasty"
	StubAbandon  Kind = "stub-abandon"
)

var kinds = []Kind{
	STM, Ordered, Rereader, SlowReader, LargeReader, Rare, Asker, LockRPC, Campaign,
	StubGet, StubPut, StubWatch, StubLease, StubRereader, StubHasty, StubAbandon,
}

// Worker names the worker of this kind that has the number.
func (k Kind) Worker(number int) string { return fmt.Sprint(k, " ", number) }

// KindOf returns the kind of any worker.
func KindOf(worker string) Kind {
	first, _, _ := strings.Cut(worker, " ")
	return Kind(first)
}

// CallsLockRPCs reports whether the worker contends for a lock by the Lock or the Campaign RPC.
func CallsLockRPCs(worker string) bool {
	return KindOf(worker) == LockRPC || KindOf(worker) == Campaign
}

// IsOnStub reports whether the worker belongs to one of the [Stubs], if the application has them.
func IsOnStub(worker string) bool {
	return strings.HasPrefix(worker, "stub-") || CallsLockRPCs(worker)
}

// Adds reports whether a habit has added the worker. Such a worker is compared only with its own kind. Otherwise one
// that is bound to fail, such as a client that cannot log in again, would excuse the losses of all others.
func Adds(worker string) bool { return slices.Contains(kinds, KindOf(worker)) || IsCounted(worker) }
