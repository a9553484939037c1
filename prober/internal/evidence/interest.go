package evidence

import "time"

// interestLasts is how long all members are checked for someone who has read their states. It spans the usual
// intervals of monitoring, so that only the first question finds old knowledge.
const interestLasts = 3 * time.Minute

// NoteInterest takes in that someone reads the states, and reports whether that is new.
func (c *Collector) NoteInterest(now time.Time) (isNew bool) {
	c.use.lastRead = now
	if c.use.observed {
		return false
	}
	for i := range c.members {
		if mem := &c.members[i]; c.isCheckedRarely(mem) {
			mem.demand.outdated = lacksRecentCheck(now, mem)
			c.Hurry()
		}
	}
	c.use.observed = true
	c.applyUse(now)
	return true
}

func (c *Collector) expireInterest(now time.Time) (expired bool) {
	if expired = c.use.observed && now.Sub(c.use.lastRead) >= interestLasts; expired {
		c.use.observed = false
		c.applyUse(now)
	}
	return expired
}

func (c *Collector) isCheckedRarely(mem *member) bool {
	return c.use.interval(mem.demand.use) > quietInterval
}

// IsOutdated reports whether the newest evidence about a member can be seconds old.
func (c *Collector) IsOutdated(now time.Time, i int) bool {
	mem := &c.members[i]
	return !mem.shim.vouches(now) && (mem.demand.outdated || c.isCheckedRarely(mem))
}
