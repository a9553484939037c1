package route

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/prober"
)

func TestVerdictOnTheFirstMember(t *testing.T) {
	for members, want := range map[string]verdict{
		"H H": keep, "N H": keep, "U U": keep, "U N": keep, "U h": keep, "U E": keep, "D D": keep, "D U": keep, "D h": keep,
		"S H": moveReads, "D H": vacate, "F H": vacate, "U H": eject, "U D": eject, "E H": eject,
	} {
		_, all := clusterOf(members, 0)
		if got := judge(all[0], all, new(NewSchedule(time.Now()))); got != want {
			t.Errorf("%s: verdict %d, want %d", members, got, want)
		}
	}
}

const notEnded time.Duration = -1

// endedAfter follows the schedule of planEjection and returns when it ends the first call.
func endedAfter(v verdict, health prober.Member, t traffic, leaderChanged time.Time) time.Duration {
	t.calls[0].call = &call{}
	for now := stepTime; now.Sub(stepTime) < time.Minute; {
		plan := planEjection(now, v, health, t, leadership{changed: leaderChanged, mayHaveChanged: leaderChanged})
		if ended := append(plan.stuck, plan.orphaned...); len(ended) > 0 && ended[0] == t.calls[0].call {
			return now.Sub(stepTime)
		}
		now = plan.next
	}
	return notEnded
}

// flying is a call that began 400 ms ago.
func flying(k kind) callState {
	return callState{request: request{kind: k}, placement: placement{started: ago(400 * ms), routed: ago(time.Hour)}}
}

func TestCallIsEndedOnlyIfThatHelps(t *testing.T) {
	follower := prober.Member{Since: ago(300 * ms)}
	slowLeader := prober.Member{Since: follower.Since, Leads: true}
	lostLeader := prober.Member{Since: follower.Since, Leads: true, Unreachable: true}
	third, large, snapshot := flying(read), flying(write), flying(download)
	shared, resumable := prober.Member{State: StateFallback}, flying(watch)
	resumable.mover = &scriptCall{}
	list := flying(read)
	list.ranged = true
	third.attempt, large.size, snapshot.downloading = 2, 1_000_000, true
	for _, tt := range []struct {
		name    string
		call    callState
		verdict verdict
		health  prober.Member
		silence time.Duration
		want    time.Duration
	}{
		{"read, healthy member", flying(read), keep, follower, time.Hour, notEnded},
		{"read, suspect member", flying(read), moveReads, follower, time.Hour, 0},
		{"read that is receiving", flying(read), eject, follower, 10 * ms, 90 * ms},
		{"read, slow leader", flying(read), eject, slowLeader, time.Hour, 0},
		{"read, draining member", flying(read), vacate, follower, time.Hour, 1600 * ms},
		{"repeated read, suspect member", third, moveReads, follower, time.Hour, notEnded},
		{"repeated read, failed member", third, eject, follower, time.Hour, 1600 * ms},
		{"repeated read that is receiving", third, eject, follower, 0, 2000 * ms},
		{"range read, suspect member", list, moveReads, follower, time.Hour, notEnded},
		{"range read, failed member", list, eject, follower, time.Hour, 0},
		{"read, removed endpoint", flying(read), retire, follower, time.Hour, 1600 * ms},
		{"write, removed endpoint", flying(write), retire, follower, time.Hour, 1600 * ms},
		{"compaction, removed endpoint", flying(blocking), retire, follower, time.Hour, notEnded},
		{"read, shared endpoint", flying(read), vacate, shared, time.Hour, notEnded},
		{"raw watch, shared endpoint", flying(watch), vacate, shared, 0, notEnded},
		{"stream that moves itself", resumable, eject, follower, time.Hour, notEnded},
		{"login, suspect member", flying(login), moveReads, follower, time.Hour, notEnded},
		{"login, failed member", flying(login), eject, follower, time.Hour, 0},
		{"watch, suspect member", flying(watch), moveReads, follower, time.Hour, notEnded},
		{"watch, draining member", flying(watch), vacate, follower, 0, 0},
		{"write, suspect member", flying(write), moveReads, follower, time.Hour, notEnded},
		{"write, draining member", flying(write), vacate, follower, time.Hour, notEnded},
		{"write, slow leader", flying(write), eject, slowLeader, time.Hour, notEnded},
		{"write, unreachable leader", flying(write), eject, lostLeader, time.Hour, 0},
		{"write, leader behind a full link", flying(write), eject, lostLeader, 0, 100 * ms},
		{"write that may still be uploading", large, eject, lostLeader, time.Hour, 7600 * ms},
		{"write, failed follower or previous leader", flying(write), eject, follower, time.Hour, 600 * ms},
		{"compaction, slow leader", flying(blocking), eject, slowLeader, time.Hour, notEnded},
		{"compaction, failed member", flying(blocking), eject, follower, time.Hour, 1700 * ms},
		{"Lock, failed member", flying(lock), eject, follower, time.Hour, notEnded},
		{"Defragment", flying(job), eject, follower, time.Hour, notEnded},
		{"Snapshot without a response at a suspect member", flying(download), moveReads, follower, time.Hour, notEnded},
		{"Snapshot without a response", flying(download), eject, follower, time.Hour, 0},
		{"Snapshot under way", snapshot, eject, follower, time.Hour, notEnded},
	} {
		if got := endedAfter(tt.verdict, tt.health, traffic{calls: []callState{tt.call}, lastReceived: ago(tt.silence)}, time.Time{}); got != tt.want {
			t.Errorf("%s: ended after %v, want %v", tt.name, got, tt.want)
		}
	}
	if got := endedAfter(moveReads, follower, traffic{calls: []callState{flying(read), snapshot, flying(watch)}, lastReceived: stepTime}, time.Time{}); got != 0 {
		t.Errorf("the bytes of a Snapshot hold a read back for %v", got)
	}
}

func TestCallsAfterALeaderChange(t *testing.T) {
	fresh := flying(write)
	fresh.routed = stepTime
	for _, tt := range []struct {
		name string
		call callState
		want time.Duration
	}{
		{"write to the previous leader", flying(write), abandonAfter},
		{"write to the new leader", fresh, notEnded},
		{"login", flying(login), leaderNewsDelay},
		{"Lock", flying(lock), notEnded},
		{"watch", flying(watch), notEnded},
	} {
		if got := endedAfter(keep, prober.Member{}, traffic{calls: []callState{tt.call}}, stepTime); got != tt.want {
			t.Errorf("%s: ended after %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestPreviousLeaderFinishesItsWrites(t *testing.T) {
	for _, tt := range []struct {
		name          string
		handover      time.Time
		latency, want time.Duration
	}{
		{"after a handover", stepTime, 0, abandonAfter},
		{"after a handover from a slow disk", stepTime, time.Second, 5 * time.Second},
		{"after an election that the prober did not see", stepTime, 10 * ms, 630 * ms},
		{"with a slow disk", time.Time{}, time.Second, 3600 * ms},
		{"after one very slow write", time.Time{}, time.Minute, 4600 * ms},
	} {
		m := &Conn{}
		m.writeLatency.Store(int64(tt.latency))
		inFlight := m.traffic()
		inFlight.calls = []callState{flying(write)}
		inFlight.calls[0].atLeader = true
		if got := endedAfter(eject, prober.Member{}, inFlight, tt.handover); got != tt.want {
			t.Errorf("%s: ended after %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestPastSlownessDoesNotDelayForwardedWrites(t *testing.T) {
	calls := []callState{flying(write), flying(watch)}
	calls[1].atLeader = true
	if got := endedAfter(eject, prober.Member{}, traffic{calls: calls, writeLatency: time.Second}, time.Time{}); got != 600*ms {
		t.Errorf("ended after %v, want 600ms", got)
	}
}

func TestSlowLeaderKeepsItsAllowanceJustAfterTheChange(t *testing.T) {
	c := flying(write)
	for since, want := range map[time.Duration]time.Duration{-time.Second: 0, time.Second: 3 * time.Second, time.Minute: 0} {
		l := leadership{changed: c.started.Add(-since)}
		if got := newSituation(eject, prober.Member{}, traffic{calls: []callState{c}, writeLatency: time.Second}, l).allowance; got != want {
			t.Errorf("a write sent %v after the change gets %v, want %v", since, got, want)
		}
	}
}

func TestOnlyASilentConnectionIsLeftWithoutAQuorum(t *testing.T) {
	for _, tt := range []struct {
		name, members string // The second answers its ping.
		unresponsive  bool   // The first does not.
		want          verdict
	}{
		{"a silent connection", "N N", true, abandon},
		{"a failing member that answers", "U N", false, keep},
		{"only an excluded member answers", "N E", true, keep},
	} {
		_, all := clusterOf(tt.members, time.Minute)
		all[0].unresponsive, all[1].answered = tt.unresponsive, ago(time.Minute)
		if got := judge(all[0], all, new(NewSchedule(stepTime))); got != tt.want {
			t.Errorf("%s: the verdict is %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestWriteToAFormerLeaderIsNotGivenUpDuringAnOutage(t *testing.T) {
	c := callState{request: request{kind: write}, placement: placement{routed: ago(time.Hour)}}
	for lost, want := range map[time.Time]bool{{}: true, ago(time.Second): false} {
		s := situation{leadership: leadership{changed: ago(time.Minute), lost: lost}}
		if _, orphaned := s.orphanedAt(c); orphaned != want {
			t.Errorf("with the quorum lost at %v, it is given up: %t, want %t", lost, orphaned, want)
		}
	}
}

func TestBarrierLeavesASilentConnectionOnlyForAnother(t *testing.T) {
	for silent, released := range map[string]bool{"a": true, "a b c": false} {
		synctest.Test(t, func(t *testing.T) {
			sim := newSimulation(t)
			sim.change([]string{"quorum", "lost"})
			sim.run(2 * leaderWait)
			read := newCall(t.Context(), request{kind: barrier})
			sim.member("a").Conn.track(read, placement{started: time.Now()})
			for _, name := range strings.Fields(silent) {
				sim.change([]string{name, "unresponsive"})
			}
			if sim.step(); (read.Err() != nil) != released {
				t.Errorf("with %s silent, the barrier at a has the error %v", silent, read.Err())
			}
		})
	}
}
