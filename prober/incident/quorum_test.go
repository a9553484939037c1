package incident

import (
	"slices"
	"testing"
	"time"
)

var answering = Member{Healthy: true, AnswersPings: true}

func (f *fixture) setAll(state Member) {
	for i := range f.view.Members {
		f.set(i, state)
	}
}

// answer runs rounds until a call has succeeded that begins now.
func (f *fixture) answer(took time.Duration) {
	f.run(took)
	f.log.NoteSuccess(Success{Kind: Write, Took: took, NeededQuorum: true, ShowsLatency: true})
}

// lapse has all members miss their checks while calls succeed one after the other.
func (f *fixture) lapse(latencies ...time.Duration) {
	f.view.Lost = time.Now()
	for _, took := range latencies {
		f.answer(took)
	}
	f.view.Lost = time.Time{}
	f.run(round)
}

func (f *fixture) expectNoQuorumFor(want time.Duration) {
	f.Helper()
	if got := outages.total(time.Now()); got != want {
		f.Errorf("the counter is at %v, want %v", got, want)
	}
}

func TestOutageIsToldFromSlowness(t *testing.T) {
	const s, slow = time.Second, "answer slowly"
	for name, tc := range map[string]struct {
		happen   func(*fixture)
		want     []string
		noQuorum time.Duration
	}{
		"one wait":                           {func(f *fixture) { f.lapse(2 * s) }, []string{"silent=none leader_before=\"a at a\" ended_ago=3s", "no_quorum_for=2s"}, 2 * s},
		"calls keep succeeding in one lapse": {func(f *fixture) { f.lapse(2*s, 2*s, 2*s, 2*s) }, []string{slow, "slow_for=8s watches"}, 0},
		"each call causes a lapse": {func(f *fixture) {
			for range 4 {
				f.lapse(s)
			}
		}, []string{slow, "slow_for=4.8s watches"}, 0},
		"outages recur with fast writes between them": {func(f *fixture) {
			for range 3 {
				f.lapse(2 * s)
				f.answer(0)
			}
		}, []string{"for=2s", "for=2s", "for=2s", "no_quorum_for=6s"}, 6 * s},
		"outages recur with pauses between them": {func(f *fixture) {
			for range 3 {
				f.lapse(2 * s)
				f.run(4 * s)
			}
		}, slices.Repeat([]string{"for=2s", "no_quorum_for=2s"}, 3), 6 * s},
		"the checks adapt": {func(f *fixture) {
			f.lapse(s)
			for range 59 {
				f.answer(s)
			}
		}, []string{slow, "status=ongoing", "slow_for=1m0.3s watches"}, 0},
		"slow members lose their quorum": {func(f *fixture) { f.lapse(s, s, s, 6*s) }, []string{slow, "for=6s", "slow_for=3s no_quorum_for=6s"}, 6 * s},
		"slow members elect a leader": {func(f *fixture) {
			f.lapse(s, s, s)
			f.lapse(2 * s)
			f.view.Leader = 0xb
		}, []string{slow, "for=2s", "without_leader=2s", "no_quorum_for=2s"}, 2 * s},
		"only the checks fail": {func(f *fixture) {
			f.view.Lost = time.Now()
			for range 40 {
				f.run(round)
				f.answer(0)
			}
			f.view.Lost = time.Time{}
		}, []string{"status=over"}, 0},
		"a distant cluster misses a round": {func(f *fixture) {
			f.view.CheckTime = s
			f.run(round)
			f.outage(round)
			for range 10 {
				f.answer(s)
			}
		}, nil, 0},
		"calls are slow while all checks pass": {func(f *fixture) {
			for range 10 {
				f.answer(s)
			}
		}, nil, 0},
		"the followers wait for the leader": {func(f *fixture) {
			f.setAll(Member{Ejected: true, AnswersPings: true})
			f.set(0, healthy)
			f.run(s)
			f.setAll(healthy)
		}, []string{`slowly" leader="a at a"`, "status=over"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withLog(t, func(f *fixture) {
				f.setAll(answering)
				tc.happen(f)
				f.run(time.Minute)
				f.expect(tc.want...)
				f.expectNoQuorumFor(tc.noQuorum)
			})
		})
	}
}

func TestOutageThatTwoLogsRecognizeLateCountsOnce(t *testing.T) {
	var clock outageClock
	began := time.Now()
	for range 2 {
		clock.begin(began)
		clock.end(began.Add(time.Second))
	}
	if got := clock.total(began.Add(time.Minute)); got != time.Second {
		t.Errorf("got %v, want 1s", got)
	}
}
