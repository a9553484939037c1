package habit

import (
	"slices"
	"time"
)

// HeldLeases are granted at the start of an application, and renewed on one stream.
type HeldLeases struct {
	Count int
	TTL   time.Duration // It also applies to the leases of [Latecomers].
}

// NeverRenewed is the key in the record of such a lease that was lost before its first renewal was answered.
const NeverRenewed = "never renewed"

// Lists are Gets of [ListPrefix] at a fixed rate.
type Lists struct {
	Size  int // The bytes of one response. With 0, there are no lists.
	Every time.Duration
	// GoOnAtRest makes them the only calls of a rest, so that round robin spreads them evenly over the members.
	GoOnAtRest bool
}

const (
	// ListPrefix has the keys that are listed. They are written once, before the applications start.
	ListPrefix = "/list/"
	// ListDeadline is the timeout of each list.
	ListDeadline = 5 * time.Second
)

// Latecomers are what an application begins again and again, and so also during each fault.
type Latecomers struct {
	Watches  bool // A watch is added to an open stream.
	Leases   bool // A lease is granted, and joins the [HeldLeases].
	Commands bool // A new client writes once and is closed.
}

// The kinds of worker that the types above add.
const (
	LeaseHolder Kind = "lease-holder"
	Lister      Kind = "lister"
	LateWatch   Kind = "late-watch"
	LateLease   Kind = "late-lease"
	Command     Kind = "command"
)

// countedKinds have one worker for many leases or calls.
var countedKinds = []Kind{LeaseHolder, Lister, LateWatch, LateLease, Command}

// IsCounted reports whether the worker stands for many leases or calls.
func IsCounted(worker string) bool { return slices.Contains(countedKinds, KindOf(worker)) }
