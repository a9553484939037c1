// Package membership is for authors of etcd tools, and asks a single member about its quorum, its identity and its
// cluster. The prober and the shim are built on it. Most programs need only package
// [github.com/quorumwise/quorumwise/client].
//
// [CheckQuorum] tests whether a member can reach a quorum, [Status] returns its leader and alarms, [Identify] returns
// its IDs, and [List] returns its member list. Each takes a gRPC connection that leads to that member only:
//
//	ctx, cancel := context.WithTimeout(ctx, time.Second)
//	defer cancel()
//	if _, err := membership.CheckQuorum(ctx, conn); err != nil {
//		log.Print("quorum check failed: ", membership.Explain(err))
//	}
//
// If etcd requires authentication, wrap the connection for Status and List with [Login.Conn].
//
// This package is a building block without a promise of compatibility. Only the types that the promised packages expose have one.
package membership

import "strconv"

// ID is an etcd cluster ID or member ID. Zero means that the ID is not known.
type ID uint64

// String returns the form that etcdctl prints: hexadecimal, without leading zeros.
func (id ID) String() string { return strconv.FormatUint(uint64(id), 16) }

// MarshalText implements encoding.TextMarshaler, for JSON.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// Report holds the status of one member, from a function of this package or from a shim's heartbeat. Each source fills
// in only some of the fields, and leaves the others zero. While Quorum is false, Leader and Term may be stale.
type Report struct {
	// Cluster is the ID of the member's cluster, or zero if it is not known.
	Cluster ID
	// Member is the member's own ID, or zero if it is not known.
	Member ID
	// Leader is the ID of the member's leader. It is zero if there is none, or if it is not known.
	Leader ID
	// Term is the member's raft term.
	Term uint64
	// Quorum is true if the member has passed [CheckQuorum] or, in a heartbeat, one of the shim's recent quorum checks.
	Quorum bool
	// Learner is true if the member is a raft learner, which does not vote.
	Learner bool
	// Draining is true if the member's shim asks clients to move to other members.
	Draining bool
	// Alarms lists the active alarms of the whole cluster, which can be "NOSPACE" and "CORRUPT".
	Alarms []string
	// Reason explains to an operator why Quorum is false. The functions of this package leave it empty, and return an
	// error instead.
	Reason string
	// Version is the member's etcd version. Heartbeats do not include it.
	Version string
	// Revision is the revision of the member's store when it answered. Heartbeats do not include it.
	Revision int64
	// Corrupt is true if a CORRUPT alarm names this member.
	Corrupt bool
	// Answers is true if the member answers its shim's serializable reads, while its quorum checks time out. Only heartbeats
	// include it, and false means that this is not known.
	Answers bool
}
