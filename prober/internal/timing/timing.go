// Package timing is for the prober's rules, and names the durations from which they derive theirs.
package timing

import "time"

// These are etcd's.
const (
	// ElectionTimeout is etcd's default. An election takes one to two of them.
	ElectionTimeout = time.Second
	// ReadRetry is when a member asks the leader again for a linearizable read that has had no answer.
	ReadRetry = 500 * time.Millisecond
)

// These are the prober's own.
const (
	// Deadline is the least time that a check or heartbeat may be late without being a miss.
	Deadline = 100 * time.Millisecond
	// StallTolerance is the default: four deadlines. With three, clients leave a healthy follower when a frozen leader resumes.
	StallTolerance = 4 * Deadline

	// Late is the least time after which an answer counts as late, which has more members checked.
	Late = 20 * time.Millisecond

	// Round is the shortest time between the starts of two rounds while all is well.
	Round = 250 * time.Millisecond
	// MinRound is the same while a member is suspect.
	MinRound = 80 * time.Millisecond
	// MaxRound is the same where checks are expensive or futile.
	MaxRound = ElectionTimeout

	// Current is how old a check may be for its result to count as current.
	Current = 2 * Round
	// Idle is the longest time between two checks of a member.
	Idle = 20 * time.Second

	// Ping is the timeout of a call that needs neither disk nor quorum, and the time between two of them.
	Ping = time.Second
	// Memory is how long what a member or shim has said is relied on without being repeated.
	Memory = 5 * time.Second
)

// Doubled is the next step of an exponential series. The rules must be deterministic, so there is no jitter.
func Doubled(d, least, most time.Duration) time.Duration { return min(max(2*d, least), most) }
