// Package recovery is for the scenarios and seeds, and has the terms of the recovery check with which each of them
// ends. The check asks whether each client works again once the cluster is healthy. Package scenario starts the check,
// load carries it out, and verdict judges it.
package recovery

import "time"

// Checked is the load.What of the check's records. Worker names a watch or a client, and Key is a [Check]. Err says why
// it has not passed so far, so the latest record of a worker and a check is its result.
const Checked = "recovery"

// Check is something that a client has to do again.
type Check string

// The checks. The first applies to each watch of the workload, and the others to each client that makes calls.
const (
	Watch   Check = "watch"
	Calls   Check = "calls"
	Session Check = "new session"
	Locks   Check = "locks"
)

// Value is written to every watched key just before the check. A client that sees it has reached the right cluster.
const Value = "recovered"

// LacksValue ends the error of the check [Calls] if a member has answered without [Value], as one of another cluster does.
const LacksValue = "lacks the latest write"

const (
	// Timeout is how long our application gets to pass. It outlasts the 30 s for which a watch can stay at an ejected
	// member, because the check looks for clients that are stuck, and not for slow ones.
	Timeout = 45 * time.Second
	// ReferenceTimeout is how long the official client gets. It is shorter, so that two clients that recover together at
	// the last moment are not told apart by chance.
	ReferenceTimeout = Timeout - 5*time.Second
)
