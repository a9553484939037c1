package relay

import (
	"testing"
	"testing/synctest"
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
		if got, _ := v.decide(missed.Add(tt.now), link{endpoint: tt.endpoint, remote: tt.remote, progress: missed.Add(tt.progress)}); got != tt.want {
			t.Errorf("%s: got action %d, want %d", tt.name, got, tt.want)
		}
	}
}

// A partitioned member still sends whatever needs no quorum. The relay cannot read it, so a flood looks like a download.
func TestTrickleKeepsNoConnectionAtALostMember(t *testing.T) {
	const ms = time.Millisecond
	const ejectedAfter = 400 * ms
	for _, tt := range []struct {
		name           string
		sent, received int
		every, within  time.Duration
	}{
		{"pings", 17, 17, ms, ejectedAfter},
		{"health checks", 40, 60, ms, ejectedAfter},
		{"serializable reads", 60, 500, ms, ejectedAfter},
		{"progress notifications", 0, 50, 20 * ms, ejectedAfter + time.Second},
		{"a flood of progress notifications", 0, 50, ms, 5 * time.Second},
	} {
		for before := 0; before < 100; before += 10 { // The fault can find the meter at any level.
			synctest.Test(t, func(t *testing.T) {
				var meter downloadMeter
				exchange := func() {
					time.Sleep(tt.every)
					meter.sent(tt.sent)
					meter.received(tt.received)
				}
				for range before {
					exchange()
				}
				v, missed := View{Members: membersIn("uh")}, time.Now()
				v.Members[0].Since = missed
				for ; time.Since(missed) <= tt.within; exchange() {
					got, _ := v.decide(time.Now(), link{endpoint: "a", progress: meter.lastProgress()})
					if got == disconnect && time.Since(missed) >= ejectedAfter {
						return
					}
				}
				t.Fatalf("%s: the connection is still open after %v", tt.name, tt.within)
			})
		}
	}
}
