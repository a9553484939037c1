package relay

import (
	"testing"
	"time"
)

func TestWhichConnectionsAreClosed(t *testing.T) {
	missed := time.Unix(1000, 0) // All other times count from the first missed check.
	const ms = time.Millisecond
	for _, tt := range []struct {
		name, members, endpoint, remote string
		now, progress, slowPass         time.Duration
		unreachable                     bool
		want                            action
	}{
		{name: "suspect", members: "sh", endpoint: "a", want: keep},
		{name: "unhealthy", members: "uh", endpoint: "a", want: disconnect},
		{name: "unhealthy, with nowhere to go", members: "use", endpoint: "a", want: keep},
		{name: "unhealthy, and the others drain", members: "udd", endpoint: "a", want: disconnect},
		{name: "draining", members: "dh", endpoint: "a", want: disconnect},
		{name: "draining, with nowhere better to go", members: "ddu", endpoint: "a", want: keep},
		{name: "no longer a member", members: "hh", endpoint: "old", want: disconnect},
		{name: "no longer a member, before the new ones are checked", members: "??", endpoint: "old", want: keep},

		{name: "slow leader", members: "hu", endpoint: "b", now: 300 * ms, want: spare},
		{name: "slow leader that completes checks", members: "hu", endpoint: "b", now: 9000 * ms, slowPass: 8000 * ms, want: spare},
		{name: "hung leader", members: "hu", endpoint: "b", now: 2000 * ms, want: disconnect},
		{name: "unreachable leader", members: "hu", endpoint: "b", unreachable: true, want: disconnect},
		{name: "draining leader", members: "hd", endpoint: "b", want: disconnect},

		{name: "download", members: "uh", endpoint: "a", now: 300 * ms, progress: 200 * ms, want: spare},
		{name: "download that ended with the fault", members: "uh", endpoint: "a", now: 300 * ms, progress: -100 * ms, want: disconnect},
		{name: "download that has finished", members: "uh", endpoint: "a", now: 3000 * ms, progress: 2000 * ms, want: disconnect},
		{name: "long download", members: "uh", endpoint: "a", now: 9000 * ms, progress: 8900 * ms, slowPass: 5000 * ms, want: spare},
		{name: "long download without quorum", members: "uh", endpoint: "a", now: 5000 * ms, progress: 4900 * ms, want: disconnect},

		{name: "load balancer", members: "hhh", endpoint: "shared", want: keep},
		{name: "load balancer, and any member fails", members: "huh", endpoint: "shared", want: disconnect},
		{name: "shared name that led to a healthy member", members: "huh", endpoint: "shared", remote: "a", want: keep},
	} {
		v := View{Members: membersIn(tt.members), Shared: []string{"shared"}}
		for i := range v.Members {
			v.Members[i].Since, v.Members[i].Unreachable = missed, tt.unreachable
			if tt.slowPass > 0 {
				v.Members[i].SlowPass = missed.Add(tt.slowPass)
			}
		}
		if got, _ := v.decide(missed.Add(tt.now), link{tt.endpoint, tt.remote, missed.Add(tt.progress)}); got != tt.want {
			t.Errorf("%s: got action %d, want %d", tt.name, got, tt.want)
		}
	}
}
