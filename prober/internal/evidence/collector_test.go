package evidence

import (
	"context"
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/membership"
	"github.com/quorumwise/quorumwise/prober/internal/finding"
	"github.com/quorumwise/quorumwise/prober/internal/timing"
)

// A check on a connection that has since been replaced can time out after a newer one has succeeded.
func TestOvertakenCheckDoesNotUndoASuccess(t *testing.T) {
	start := time.Unix(1000, 0)
	var checks checkState
	checks.record(start.Add(300*time.Millisecond), start.Add(timing.Round), nil)
	checks.record(start.Add(minCheckTimeout), start, context.DeadlineExceeded)
	if checks.lastSuccess.IsZero() || checks.failure.String() != "" {
		t.Errorf("%+v, want the success of the newer check", checks)
	}
}

func TestCheckDeadline(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name           string
		took           []time.Duration
		quickest, want time.Duration
	}{
		{"a member without answers yet", nil, 0, 100 * ms},
		{"a quick one", []time.Duration{2 * ms, 3 * ms, 2 * ms}, 3 * ms, 100 * ms},
		{"a far one", []time.Duration{80 * ms}, 3 * ms, 240 * ms},
		{"a slow one", []time.Duration{400 * ms}, 3 * ms, 500 * ms},
		{"all are slow", []time.Duration{400 * ms}, 600 * ms, 1200 * ms},
	} {
		mem, peer := member{}, member{rtt: rttEstimator{mean: tt.quickest}}
		for _, d := range tt.took {
			mem.rtt.pending = d
			mem.rtt.commitSample()
		}
		c, cluster := Collector{members: []member{mem, peer}}, finding.Cluster{Members: make([]finding.Member, 2)}
		if got := c.checkDeadline(time.Unix(1000, 0), cluster, &mem); got != tt.want {
			t.Errorf("%s may take %v, want %v", tt.name, got, tt.want)
		}
	}
}

// The search at the second member begins later, so its first heartbeat cannot show that.
func TestShimWithoutAnIDSpeaksForNeitherOfTwoMembersOnItsHost(t *testing.T) {
	now, shims := time.Unix(1000, 0), []string{"host:2378", "host:2378", "other:2378"}
	c := New(now)
	for _, shim := range shims {
		c.Add(shim)
	}
	for i, shim := range shims {
		c.members[i].rtt.mean = time.Millisecond
		beat := Heartbeat{Shim: shim, Report: membership.Report{Quorum: true}}
		if got, want := c.OnHeartbeat(now, i, 0, beat), i == 2; got != want {
			t.Errorf("member %d accepts it: %t, want %t", i, got, want)
		}
	}
}

func TestCheckTime(t *testing.T) {
	const ms, noLeader = time.Millisecond, -1
	now := time.Unix(1000, 0)
	for _, tt := range []struct {
		name   string
		took   [][]time.Duration // by member
		leader int
		want   time.Duration
	}{
		{"no answer yet", [][]time.Duration{nil, nil}, 0, 0},
		{"a distant leader", [][]time.Duration{{2 * ms}, {80 * ms}}, 1, 80 * ms},
		{"a leader that has stalled", [][]time.Duration{{3 * ms, 900 * ms, 900 * ms}, {80 * ms}}, 0, 3 * ms},
		{"a leader without an answer", [][]time.Duration{{80 * ms}, nil}, 1, 80 * ms},
		{"first answers that an election has held up", [][]time.Duration{nil, {1500 * ms}}, 0, 0},
		{"the first answer of a leader that is far from its peers", [][]time.Duration{{160 * ms}, nil}, 0, 160 * ms},
		{"no leader", [][]time.Duration{{80 * ms}, {30 * ms}, nil, {50 * ms}}, noLeader, 30 * ms},
	} {
		c, cluster := Collector{members: make([]member, len(tt.took))}, finding.Cluster{Members: make([]finding.Member, len(tt.took))}
		for i, samples := range tt.took {
			cluster.Members[i].Leads = i == tt.leader
			for _, d := range samples {
				c.members[i].rtt.record(now, answer{sent: now.Add(-d)})
			}
		}
		if got := c.CheckTime(cluster); got != tt.want {
			t.Errorf("%s: a check takes %v, want %v", tt.name, got, tt.want)
		}
	}
}
