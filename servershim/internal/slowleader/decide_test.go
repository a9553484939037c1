package slowleader

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/membership"
)

const ms = time.Millisecond

// voter returns the state of a healthy member. Member 1 leads term 7.
func voter(id membership.ID, disk time.Duration) healthsvc.State {
	return healthsvc.State{Report: membership.Report{Cluster: 9, Member: id, Leader: 1, Term: 7, Quorum: true}, Serving: true, DiskLatency: disk}
}

func steady(fsync, ping time.Duration) []Sample {
	sample := Sample{Term: 7, Fsync: fsync, Ping: ping}
	return []Sample{sample, sample, sample, sample}
}

func TestDecide(t *testing.T) {
	now := time.Now()
	for _, tt := range []struct {
		name    string
		change  func(f *Facts, fastest *healthsvc.State)
		verdict Verdict
		target  membership.ID
	}{
		{"slow leader", func(*Facts, *healthsvc.State) {}, Transfer, 3},
		{"follower", func(f *Facts, _ *healthsvc.State) { f.Self.Leader = 2 }, NotLeader, 0},
		{"own status timed out", func(f *Facts, _ *healthsvc.State) { f.Self.Leader = 0 }, Transfer, 3},
		{"one fast sample", func(f *Facts, _ *healthsvc.State) { f.Samples[0].Fsync = ms }, NotSlow, 0},
		{"too few samples", func(f *Facts, _ *healthsvc.State) { f.Samples = f.Samples[1:] }, NotSlow, 0},
		{"just elected", func(f *Facts, _ *healthsvc.State) { f.Samples[0].Term = 6 }, NotSlow, 0},
		{"slower but acceptable", func(f *Facts, _ *healthsvc.State) { f.Samples = steady(24*ms, ms) }, NotSlow, 0},
		{"CPU overload", func(f *Facts, _ *healthsvc.State) { f.Samples = steady(200*ms, 60*ms) }, Overloaded, 0},
		{"one slow ping", func(f *Facts, _ *healthsvc.State) { f.Samples[3].Ping = time.Second }, Transfer, 3},
		{"own cool-down", func(f *Facts, _ *healthsvc.State) { f.Self.LeaderMoved = now.Add(ms - CoolDown) }, CoolingDown, 0},
		{"cool-down of a peer", func(f *Facts, _ *healthsvc.State) { f.Peers[0].LeaderMoved = now }, CoolingDown, 0},
		{"cool-down over", func(_ *Facts, p *healthsvc.State) { p.LeaderMoved = now.Add(-CoolDown) }, Transfer, 3},
		{"all slow", func(f *Facts, p *healthsvc.State) { f.Peers[0].DiskLatency, p.DiskLatency = 200*ms, 51*ms }, NoTarget, 0},
		{"no peer answers", func(f *Facts, _ *healthsvc.State) { f.Peers = nil }, NoTarget, 0},
		{"learner", func(_ *Facts, p *healthsvc.State) { p.Learner = true }, Transfer, 2},
		{"draining", func(_ *Facts, p *healthsvc.State) { p.Draining = true }, Transfer, 2},
		{"corrupt", func(_ *Facts, p *healthsvc.State) { p.Corrupt = true }, Transfer, 2},
		{"not serving", func(_ *Facts, p *healthsvc.State) { p.Serving = false }, Transfer, 2},
		{"lagging", func(_ *Facts, p *healthsvc.State) { p.Quorum = false }, Transfer, 2},
		{"all lagging", func(f *Facts, p *healthsvc.State) { f.Peers[0].Quorum, p.Quorum = false, false }, NoTarget, 0},
		{"other term", func(_ *Facts, p *healthsvc.State) { p.Term = 6 }, Transfer, 2},
		{"other leader", func(_ *Facts, p *healthsvc.State) { p.Leader = 2 }, Transfer, 2},
		{"unknown disk", func(_ *Facts, p *healthsvc.State) { p.DiskLatency = 0 }, Transfer, 2},
		{"unknown and slow disks", func(f *Facts, p *healthsvc.State) { f.Peers[0].DiskLatency, p.DiskLatency = time.Second, 0 }, NoTarget, 0},
	} {
		facts := Facts{Self: voter(1, 200*ms), Samples: steady(200*ms, ms), Peers: []healthsvc.State{voter(2, 2*ms), voter(3, ms)}}
		tt.change(&facts, &facts.Peers[1])
		if verdict, target := Decide(now, facts); verdict != tt.verdict || target.Member != tt.target {
			t.Errorf("%s: %q, member %v; want %q, member %v", tt.name, verdict, target.Member, tt.verdict, tt.target)
		}
	}
}
