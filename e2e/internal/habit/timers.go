package habit

import "time"

// defaultElectionTimeout is etcd's. The times of the harness and the judge are written for it.
const defaultElectionTimeout = time.Second

// Timers are etcd's --election-timeout and --heartbeat-interval. The zero value stands for its defaults.
type Timers struct{ ElectionTimeout, HeartbeatInterval time.Duration }

// AreDefault reports whether etcd runs without those flags.
func (t Timers) AreDefault() bool { return t == Timers{} }

// Scale converts a time that suits the default timers into one that lasts as many election timeouts with these.
func (t Timers) Scale(d time.Duration) time.Duration {
	if t.AreDefault() {
		return d
	}
	return time.Duration(float64(d) * float64(t.ElectionTimeout) / float64(defaultElectionTimeout))
}

// ExtraElectionTime is how much longer an election can take than with the default timers. A follower campaigns within
// two election timeouts.
func (t Timers) ExtraElectionTime() time.Duration {
	return 2 * (t.Scale(defaultElectionTimeout) - defaultElectionTimeout)
}
