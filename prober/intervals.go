package prober

import (
	"maps"
	"time"

	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// intervals says how often one user wants the members checked. Its map is never changed in place.
type intervals struct {
	all     time.Duration
	members map[Endpoint]time.Duration // By intervalKey.
}

// intervalKey leaves out the fields that do not tell one member from another.
func intervalKey(e Endpoint) Endpoint { return Endpoint{Address: e.Address, Member: e.Member} }

// anyMember is the key for an interval of all members.
var anyMember = Endpoint{}

func newIntervals(all time.Duration, members map[Endpoint]time.Duration) intervals {
	wanted := intervals{all: all, members: make(map[Endpoint]time.Duration, len(members))}
	for e, interval := range members {
		if earlier, listed := wanted.members[intervalKey(e)]; !listed || interval < earlier {
			wanted.members[intervalKey(e)] = interval
		}
	}
	return wanted
}

// report is what one user has said about the checks that it needs.
type report struct {
	intervals
	silent bool // It has said nothing yet, and so gets every member checked in every round.
}

// noReport is that of a user who has not joined the prober yet, or has left it.
var noReport = report{intervals: intervals{all: timing.Idle}}

func (r report) equal(other report) bool {
	return r.silent == other.silent && r.all == other.all && maps.Equal(r.members, other.members)
}

// reportCounts sums up the reports of a prober's users. There can be thousands, but they want few different intervals.
type reportCounts struct {
	silent int
	users  map[memberInterval]int
}

type memberInterval struct {
	member   Endpoint
	interval time.Duration
}

func (c *reportCounts) add(r report, users int) {
	if r.silent {
		c.silent += users
	}
	c.count(memberInterval{anyMember, r.all}, users)
	for member, interval := range r.members {
		c.count(memberInterval{member, interval}, users)
	}
}

func (c *reportCounts) count(key memberInterval, users int) {
	if key.interval >= timing.Idle {
		return
	}
	if c.users == nil {
		c.users = make(map[memberInterval]int)
	}
	if c.users[key] += users; c.users[key] == 0 {
		delete(c.users, key)
	}
}

// shortest returns the interval at which a member is to be checked.
func (c *reportCounts) shortest(e Endpoint) time.Duration {
	shortest := timing.Idle
	for wanted := range c.users {
		if wanted.member == anyMember || wanted.member == intervalKey(e) {
			shortest = min(shortest, wanted.interval)
		}
	}
	return shortest
}
