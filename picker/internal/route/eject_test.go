package route

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

func TestVerdictOnTheFirstMember(t *testing.T) {
	for members, want := range map[string]verdict{
		"H H": keep, "N H": keep, "U U": keep, "U N": keep, "U h": keep, "U E": keep, "D D": keep, "D U": keep, "D h": keep,
		"S H": moveReads, "D H": vacate, "F H": vacate, "U H": eject, "U D": eject, "E H": eject,
	} {
		_, all := clusterOf(members, 0)
		if got := judge(all[0], all, new(schedule.New(time.Now()))); got != want {
			t.Errorf("%s: verdict %d, want %d", members, got, want)
		}
	}
}

const notEnded time.Duration = -1

// endedAfter follows the schedule of planEjection and returns when it ends the first call.
// The member answers no ping.
func endedAfter(v verdict, health prober.Member, t inflight.Traffic, leaderChanged time.Time) time.Duration {
	at := candidate{health: health, link: link{unresponsive: true}}
	t.Calls[0].Call = &inflight.Call{}
	for now := stepTime; now.Sub(stepTime) < time.Minute; {
		plan := planEjection(now, v, at, t, leadership{changed: leaderChanged, mayHaveChanged: leaderChanged})
		if ended := append(plan.stuck, plan.orphaned...); len(ended) > 0 && ended[0] == t.Calls[0].Call {
			return now.Sub(stepTime)
		}
		now = plan.next
	}
	return notEnded
}

// flying is a call that began 400 ms ago.
func flying(k rpc.Kind) inflight.CallState {
	return inflight.CallState{Request: rpc.Request{Kind: k}, Placement: inflight.Placement{Started: ago(400 * ms), Routed: ago(time.Hour)}}
}

func TestCallIsEndedOnlyIfThatHelps(t *testing.T) {
	follower := prober.Member{Since: ago(300 * ms)}
	slowLeader := prober.Member{Since: follower.Since, Leads: true}
	lostLeader := prober.Member{Since: follower.Since, Leads: true, Unreachable: true}
	third, large, snapshot := flying(rpc.Read), flying(rpc.Write), flying(rpc.Download)
	shared, resumable := prober.Member{State: StateFallback}, flying(rpc.Watch)
	resumable.Mover = &scriptCall{}
	list, harmless := flying(rpc.Read), flying(rpc.Write)
	harmless.HarmlessIfLate = true
	list.Ranged = true
	third.Attempt, large.Size, snapshot.IsDownloading = 2, 1_000_000, true
	for _, tt := range []struct {
		name    string
		call    inflight.CallState
		verdict verdict
		health  prober.Member
		silence time.Duration
		want    time.Duration
	}{
		{"read, healthy member", flying(rpc.Read), keep, follower, time.Hour, notEnded},
		{"read, suspect member", flying(rpc.Read), moveReads, follower, time.Hour, 0},
		{"read that is receiving", flying(rpc.Read), eject, follower, 10 * ms, 90 * ms},
		{"read, slow leader", flying(rpc.Read), eject, slowLeader, time.Hour, 0},
		{"read, draining member", flying(rpc.Read), vacate, follower, time.Hour, 1600 * ms},
		{"repeated read, suspect member", third, moveReads, follower, time.Hour, notEnded},
		{"repeated read, failed member", third, eject, follower, time.Hour, 1600 * ms},
		{"repeated read that is receiving", third, eject, follower, 0, 2000 * ms},
		{"lone range read, suspect member", list, moveReads, follower, time.Hour, 0},
		{"range read, failed member", list, eject, follower, time.Hour, 0},
		{"read, removed endpoint", flying(rpc.Read), retire, follower, time.Hour, 1600 * ms},
		{"write, removed endpoint", flying(rpc.Write), retire, follower, time.Hour, 6600 * ms},
		{"harmless write, removed endpoint", harmless, retire, follower, time.Hour, 600 * ms},
		{"compaction, removed endpoint", flying(rpc.Blocking), retire, follower, time.Hour, notEnded},
		{"read, shared endpoint", flying(rpc.Read), vacate, shared, time.Hour, notEnded},
		{"raw watch, shared endpoint", flying(rpc.Watch), vacate, shared, 0, notEnded},
		{"stream that moves itself", resumable, eject, follower, time.Hour, notEnded},
		{"login, suspect member", flying(rpc.Login), moveReads, follower, time.Hour, notEnded},
		{"login, failed member", flying(rpc.Login), eject, follower, time.Hour, 0},
		{"watch, suspect member", flying(rpc.Watch), moveReads, follower, time.Hour, notEnded},
		{"watch, draining member", flying(rpc.Watch), vacate, follower, 0, 0},
		{"write, suspect member", flying(rpc.Write), moveReads, follower, time.Hour, notEnded},
		{"write, draining member", flying(rpc.Write), vacate, follower, time.Hour, notEnded},
		{"write, slow leader", flying(rpc.Write), eject, slowLeader, time.Hour, notEnded},
		{"write, unreachable leader", flying(rpc.Write), eject, lostLeader, time.Hour, 6600 * ms},
		{"write that may still be uploading", large, eject, lostLeader, time.Hour, 14600 * ms},
		{"write, failed follower or previous leader", flying(rpc.Write), eject, follower, time.Hour, 6600 * ms},
		{"harmless write, failed member", harmless, eject, follower, time.Hour, 600 * ms},
		{"harmless write, slow leader", harmless, eject, slowLeader, time.Hour, notEnded},
		{"MoveLeader, failed member", flying(rpc.Handover), eject, follower, time.Hour, 6600 * ms},
		{"Alarm, failed member", flying(rpc.Other), eject, follower, time.Hour, 6600 * ms},
		{"compaction, slow leader", flying(rpc.Blocking), eject, slowLeader, time.Hour, notEnded},
		{"compaction, failed member", flying(rpc.Blocking), eject, follower, time.Hour, 6600 * ms},
		{"Defragment", flying(rpc.Job), eject, follower, time.Hour, notEnded},
		{"Snapshot without a response at a suspect member", flying(rpc.Download), moveReads, follower, time.Hour, notEnded},
		{"Snapshot without a response", flying(rpc.Download), eject, follower, time.Hour, 0},
		{"Snapshot under way", snapshot, eject, follower, time.Hour, notEnded},
	} {
		if got := endedAfter(tt.verdict, tt.health, inflight.Traffic{Calls: []inflight.CallState{tt.call}, LastReceived: ago(tt.silence), LastBulk: ago(tt.silence)}, time.Time{}); got != tt.want {
			t.Errorf("%s: ended after %v, want %v", tt.name, got, tt.want)
		}
	}
	if got := endedAfter(moveReads, follower, inflight.Traffic{Calls: []inflight.CallState{flying(rpc.Read), snapshot, flying(rpc.Watch)}, LastBulk: stepTime}, time.Time{}); got != 0 {
		t.Errorf("the bytes of a Snapshot hold a read back for %v", got)
	}
}

func TestOnlyProgressKeepsACallAtItsMember(t *testing.T) {
	for _, tt := range []struct {
		name    string
		kind    rpc.Kind
		attempt int
		bulk    time.Duration // How long ago a part of a large response arrived.
		verdict verdict
		served  time.Duration // How long ago the member completed a call that needs a quorum.
		want    time.Duration
	}{
		{"read, suspect member", rpc.Read, 0, time.Hour, moveReads, time.Hour, 0},
		{"read, failed member", rpc.Read, 0, time.Hour, eject, time.Hour, 0},
		{"read, draining member", rpc.Read, 0, time.Hour, vacate, time.Hour, 1600 * ms},
		{"read, removed endpoint", rpc.Read, 0, time.Hour, retire, time.Hour, 1600 * ms},
		{"repeated read", rpc.Read, 1, time.Hour, eject, time.Hour, 600 * ms},
		{"login", rpc.Login, 0, time.Hour, eject, time.Hour, 0},
		{"download", rpc.Download, 0, time.Hour, eject, time.Hour, 0},
		{"write", rpc.Write, 0, time.Hour, eject, time.Hour, 6600 * ms},
		{"read whose response is arriving", rpc.Read, 0, 0, eject, time.Hour, 100 * ms},
		{"read in a backlog", rpc.Read, 0, time.Hour, moveReads, 10 * ms, 90 * ms},
		{"login in a backlog", rpc.Login, 0, time.Hour, eject, 60 * ms, 40 * ms},
	} {
		c := flying(tt.kind)
		c.Attempt = tt.attempt
		receiving := inflight.Traffic{Calls: []inflight.CallState{c}, LastReceived: stepTime, LastBulk: ago(tt.bulk), Pace: inflight.Pace{LastServed: ago(tt.served)}}
		if got := endedAfter(tt.verdict, prober.Member{}, receiving, time.Time{}); got != tt.want {
			t.Errorf("%s: ended after %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestLargeResponseKeepsNoYoungReadThatCameLater(t *testing.T) {
	for _, tt := range []struct {
		name        string
		age, oldest time.Duration
		attempt     int
		want        time.Duration
	}{
		{"a later read", time.Second, 2 * time.Second, 0, 0},
		{"a read of the same burst", time.Second, 1010 * ms, 0, firstSilence},
		{"a read that may be far along", 5 * time.Second, 9 * time.Second, 0, firstSilence},
		{"a repeated read", time.Second, 2 * time.Second, 1, repeatSilence},
	} {
		read, oldest := flying(rpc.Read), flying(rpc.Read)
		read.Started, oldest.Started = ago(tt.age), ago(tt.oldest)
		read.Attempt = tt.attempt
		receiving := inflight.Traffic{Calls: []inflight.CallState{read, oldest}, LastBulk: stepTime}
		if got := endedAfter(eject, prober.Member{State: prober.Unhealthy}, receiving, time.Time{}); got != tt.want {
			t.Errorf("%s: ended after %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestCallsAfterALeaderChange(t *testing.T) {
	harmless := flying(rpc.Write)
	harmless.HarmlessIfLate = true
	fresh := harmless
	fresh.Routed = stepTime
	for _, tt := range []struct {
		name string
		call inflight.CallState
		want time.Duration
	}{
		{"write to the previous leader", flying(rpc.Write), notEnded},
		{"harmless write to the previous leader", harmless, abandonAfter},
		{"harmless write to the new leader", fresh, notEnded},
		{"login", flying(rpc.Login), leaderNewsDelay},
		{"watch", flying(rpc.Watch), notEnded},
	} {
		if got := endedAfter(keep, prober.Member{}, inflight.Traffic{Calls: []inflight.CallState{tt.call}}, stepTime); got != tt.want {
			t.Errorf("%s: ended after %v, want %v", tt.name, got, tt.want)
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
		if got := judge(all[0], all, new(schedule.New(stepTime))); got != tt.want {
			t.Errorf("%s: the verdict is %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestWriteToAFormerLeaderIsNotGivenUpDuringAnOutage(t *testing.T) {
	c := inflight.CallState{Request: rpc.Request{Kind: rpc.Write, HarmlessIfLate: true}, Placement: inflight.Placement{Routed: ago(time.Hour)}}
	for lost, want := range map[time.Time]bool{{}: true, ago(time.Second): false} {
		s := situation{leadership: leadership{changed: ago(time.Minute), lost: lost}}
		if _, orphaned := s.orphanedAt(c); orphaned != want {
			t.Errorf("with the quorum lost at %v, it is given up: %t, want %t", lost, orphaned, want)
		}
	}
}
