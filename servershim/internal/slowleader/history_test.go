package slowleader

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/healthsvc"
	"github.com/quorumwise/quorumwise/servershim/internal/etcdmetrics"
)

// disk feeds a History with the counters of a member.
type disk struct {
	History
	now     time.Time
	reading etcdmetrics.Reading
}

// run adds one interval with ten fsyncs for each duration.
func (d *disk) run(durations ...time.Duration) {
	for _, each := range durations {
		d.reading.Fsyncs += 10
		d.reading.FsyncTime += 10 * each
		d.idle(SampleInterval)
	}
}

func (d *disk) idle(duration time.Duration) {
	d.now = d.now.Add(duration)
	d.Add(d.now, d.reading, 7)
}

func TestLatency(t *testing.T) {
	var d disk
	expect := func(when string, want time.Duration) {
		t.Helper()
		if got := d.Latency(); got != want {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	d.run(ms, ms, ms)
	expect("with two samples", 0)
	d.run(time.Second)
	expect("after a spike", ms)
	d.run(200 * ms)
	expect("after two slow samples", 200*ms)
	d.idle(time.Minute)
	expect("after a pause", 200*ms)
	d.idle(sampleLifetime)
	expect("after a long pause", 0)
	d.run(ms, ms, ms)
	d.reading = etcdmetrics.Reading{}
	d.run(ms)
	expect("after a restart", 0)
}

func TestFollowersReportASharedSlowdownBeforeTheLeaderActs(t *testing.T) {
	var leader, follower disk
	leader.run(ms, ms, ms, ms, 200*ms, 200*ms)
	follower.run(ms, ms, ms, ms) // two samples behind
	for range 2 * persistence {
		leader.run(200 * ms)
		follower.run(200 * ms)
		facts := Facts{Self: voter(1, leader.Latency()), Samples: leader.Samples(), Peers: []healthsvc.State{voter(2, follower.Latency())}}
		if verdict, _ := Decide(time.Now(), facts); verdict == Transfer {
			t.Fatalf("a transfer with %+v", facts)
		}
	}
}
