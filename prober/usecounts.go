package prober

// Usage is how much a user depends on a member at the moment. Checks cost etcd CPU, so they follow it.
type Usage int

const (
	// Unused means that the member carries nothing. It is checked rarely, and at once if another one misses.
	Unused Usage = iota
	// Quiet means that it carries streams, or has had a call lately. It is checked twice a second.
	Quiet
	// Busy means that it gets calls. All members are then checked in every round, as a call can move to any.
	Busy
)

// report is what one user has said about its use of the members. The zero value is that of no user.
type report struct {
	silent bool // It has said nothing yet.
	uses   map[Endpoint]Usage
}

func useKey(e Endpoint) Endpoint { return Endpoint{Address: e.Address, Member: e.Member} }

// useCounts sums up the reports of a prober's users, of which there can be thousands.
type useCounts struct {
	silent int
	users  map[memberUse]int
}

type memberUse struct {
	member Endpoint
	use    Usage
}

func (c *useCounts) add(r report, users int) {
	if r.silent {
		c.silent += users
	}
	if c.users == nil {
		c.users = make(map[memberUse]int)
	}
	for member, use := range r.uses {
		key := memberUse{member, use}
		if c.users[key] += users; c.users[key] == 0 {
			delete(c.users, key)
		}
	}
}

func (c *useCounts) highest(e Endpoint) Usage {
	use := Busy
	for use > Unused && c.users[memberUse{useKey(e), use}] == 0 {
		use--
	}
	return use
}
