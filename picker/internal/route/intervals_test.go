package route

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/prober"
)

func TestIntervalsFollowWhatMembersCarry(t *testing.T) {
	type members = [3]MemberUse
	var (
		gets       = MemberUse{Use: inflight.Use{Called: true}}
		manyGets   = MemberUse{Use: inflight.Use{Called: true, Busy: true}}
		staleGets  = MemberUse{Use: inflight.Use{Called: true, Unchecked: true}}
		lateGet    = MemberUse{Use: inflight.Use{Called: true, Late: true}}
		watch      = MemberUse{Use: inflight.Use{Waits: true}}
		session    = MemberUse{Use: inflight.Use{Renews: true}}
		atLeader   = MemberUse{Use: inflight.Use{Renews: true}, Leads: true}
		suspect    = MemberUse{State: prober.Suspect}
		ejected    = MemberUse{State: prober.Unhealthy}
		healthy    = MemberUse{State: prober.Healthy}
		leaderless = &prober.Snapshot{}
		warned     = &prober.Snapshot{Warnings: []prober.Warning{{}}}
		fleet      = Demand{CheckInterval: time.Second}
		outage     = &prober.Snapshot{Lost: time.Now()}
	)
	for name, tt := range map[string]struct {
		members members
		demand  Demand
		want    string
	}{
		"idle":                             {want: "[20s 20s 20s]"},
		"calls":                            {members: members{gets}, want: "[5s 5s 5s]"},
		"a watch":                          {members: members{watch}, want: "[500ms 20s 20s]"},
		"a session":                        {members: members{session}, want: "[500ms 20s 20s]"},
		"an ordinary service":              {members: members{gets, watch, session}, want: "[5s 333ms 2s]"},
		"the same, renewing at the leader": {members: members{gets, watch, atLeader}, want: "[5s 333ms 5s]"},
		"a session at the leader":          {members: members{atLeader}, want: "[500ms 20s 20s]"},
		"a busy service":                   {members: members{manyGets, watch, session}, want: "[5s 250ms 2s]"},
		"an earlier serializable read":     {members: members{staleGets}, want: "[250ms 5s 5s]"},
		"a serializable read just now":     {members: members{{Use: inflight.Use{Called: true, Unchecked: true, ReadsLocally: true}}}, want: "[250ms 250ms 250ms]"},
		"a late call":                      {members: members{lateGet}, want: "[250ms 250ms 250ms]"},
		"calls and a suspect":              {members: members{gets, suspect}, want: "[250ms 250ms 250ms]"},
		"calls in an outage":               {members: members{gets}, demand: Demand{Snapshot: outage}, want: "[250ms 250ms 250ms]"},
		"calls without a known leader":     {members: members{gets}, demand: Demand{Snapshot: leaderless}, want: "[250ms 250ms 250ms]"},
		"the same after a warning":         {members: members{gets}, demand: Demand{Snapshot: warned}, want: "[5s 5s 5s]"},
		"calls and an ejected member":      {members: members{gets, ejected}, want: "[5s 250ms 5s]"},
		"an ejected member":                {members: members{ejected}, want: "[2s 20s 20s]"},
		"a question":                       {demand: Demand{Asked: true}, want: "[500ms 500ms 500ms]"},
		"a gateway":                        {members: members{ejected, healthy, healthy}, demand: Demand{FollowsQuorum: true}, want: "[2s 500ms 20s]"},
		"a gateway with a watch":           {members: members{healthy, watch}, demand: Demand{FollowsQuorum: true}, want: "[20s 500ms 20s]"},
		"a gateway with one endpoint":      {demand: Demand{FollowsQuorum: true}, want: "[500ms 500ms 500ms]"},
		"a high tolerance":                 {members: members{watch, session}, demand: Demand{StallTolerance: 2 * time.Second}, want: "[2.5s 2.5s 20s]"},
		"a high tolerance, a question":     {members: members{watch}, demand: Demand{StallTolerance: 2 * time.Second, Asked: true}, want: "[500ms 500ms 500ms]"},

		"a check interval, idle":                {demand: fleet, want: "[20s 20s 20s]"},
		"a check interval, a watch":             {members: members{watch}, demand: fleet, want: "[1s 20s 20s]"},
		"a check interval, a session":           {members: members{session}, demand: fleet, want: "[1s 20s 20s]"},
		"a check interval, a service":           {members: members{gets, watch, session}, demand: fleet, want: "[5s 1s 5s]"},
		"a check interval, a busy service":      {members: members{manyGets, watch, session}, demand: fleet, want: "[5s 1s 5s]"},
		"a check interval, an unchecked call":   {members: members{staleGets, watch}, demand: fleet, want: "[250ms 1s 5s]"},
		"a check interval, a late call":         {members: members{lateGet, watch}, demand: fleet, want: "[250ms 250ms 250ms]"},
		"a check interval, an ejected member":   {members: members{gets, ejected}, demand: fleet, want: "[5s 250ms 5s]"},
		"a check interval, a question":          {members: members{watch}, demand: Demand{CheckInterval: time.Second, Asked: true}, want: "[500ms 500ms 500ms]"},
		"a check interval, a gateway":           {members: members{healthy}, demand: Demand{CheckInterval: time.Second, FollowsQuorum: true}, want: "[1s 20s 20s]"},
		"a check interval and a high tolerance": {members: members{watch}, demand: Demand{CheckInterval: time.Second, StallTolerance: 1200 * time.Millisecond}, want: "[1s 20s 20s]"},
	} {
		d := tt.demand
		if d.Snapshot == nil {
			d.Snapshot = &prober.Snapshot{Leader: prober.Leader{ID: 1}}
		}
		for i, m := range tt.members {
			m.Endpoint.Address = fmt.Sprint(i)
			d.Members = append(d.Members, m)
		}
		all, own := d.Intervals()
		var got []time.Duration
		for _, m := range d.Members {
			got = append(got, min(all, own[m.Endpoint]).Round(time.Millisecond))
		}
		if fmt.Sprint(got) != tt.want {
			t.Errorf("%s: got %v, want %s", name, got, tt.want)
		}
	}
}
