package inflight

import "sync/atomic"

// Changes records the signs on one connection that the prober's view may be outdated: a response from a newer term, and
// the end of the connection. It is safe for concurrent use.
type Changes struct {
	term       atomic.Uint64 // The highest that the prober or a response has shown. Zero before the first.
	pending    atomic.Bool
	proberTerm uint64 // As of the last call of Take.
}

// OnClose takes in that the member has closed the connection or sent GOAWAY, or that it broke.
func (c *Changes) OnClose() { c.pending.Store(true) }

// onTerm takes in the term of a response, and reports whether that is a change.
func (c *Changes) onTerm(term uint64) (changed bool) {
	known := c.term.Load()
	if changed = term > known && c.term.CompareAndSwap(known, term) && known != 0; changed {
		c.pending.Store(true)
	}
	return changed
}

// Take reports whether there has been a change since its last call. proberTerm is zero if the leader is not known. Only
// the policy calls it.
func (c *Changes) Take(proberTerm uint64) bool {
	changed := c.pending.Swap(false)
	if proberTerm != c.proberTerm && proberTerm != 0 {
		c.proberTerm = proberTerm
		c.term.Store(proberTerm) // It is lower after a restore.
	}
	return changed
}
