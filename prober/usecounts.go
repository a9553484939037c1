package prober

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
