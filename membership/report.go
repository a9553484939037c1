// Package membership is what an etcd member says of itself, and how to ask it.
package membership

import "strconv"

// ID names a cluster or a member. Zero means not known: etcd gives that number to none.
type ID uint64

// String returns the form that etcdctl prints: hexadecimal, without leading zeros.
func (id ID) String() string { return strconv.FormatUint(uint64(id), 16) }

// MarshalText implements encoding.TextMarshaler, for JSON.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// Report is what a shim says of its member, or a client has read of it. Facts only: while Quorum is
// false, leader and term are the last that were known.
type Report struct {
	Cluster, Member, Leader ID // 0: not known, for Leader also: none
	Term                    uint64
	Quorum                  bool // a quorum check begun within the window has passed
	Learner                 bool
	Draining                bool
	Alarms                  []string // "NOSPACE", "CORRUPT"
	Reason                  string   // plain words why Quorum is false; "" otherwise
	Version                 string   // of etcd; a shim does not tell it
	Revision                int64    // of the member's store when it answered; a shim does not tell it
	Corrupt                 bool     // A CORRUPT alarm names this member. Alarms lists those of the whole cluster.
}
