package incident

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

const round = 250 * time.Millisecond

// fixture plays the prober of the members a, b and c, and collects the default log.
type fixture struct {
	*testing.T
	log  *Log
	view View

	mu    sync.Mutex
	lines []string
}

func withLog(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		outages = outageClock{} // The virtual time begins again.
		f := &fixture{T: t, view: View{Leader: 0xa, Term: 2}}
		for i, name := range []string{"a", "b", "c"} {
			f.view.Members = append(f.view.Members, Member{Endpoint: name, ID: membership.ID(0xa + i), Healthy: true})
		}
		withoutTime := func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}
		f.log = NewLog(slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{ReplaceAttr: withoutTime})))
		defer f.log.Close()
		f.log.FollowCalls()
		f.run(time.Second)
		test(f)
	})
}

func (f *fixture) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lines = append(f.lines, strings.TrimSpace(string(line)))
	return len(line), nil
}

func (f *fixture) take() (lines []string) {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	lines, f.lines = f.lines, nil
	return lines
}

// expect takes a part of each new line.
func (f *fixture) expect(want ...string) {
	f.Helper()
	if got := f.take(); !slices.EqualFunc(got, want, strings.Contains) {
		f.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// run shows the view in each round.
func (f *fixture) run(d time.Duration) {
	for range d / round {
		f.log.Observe(f.view)
		time.Sleep(round)
	}
}

func (f *fixture) set(i int, state Member) {
	state.Endpoint, state.ID = f.view.Members[i].Endpoint, f.view.Members[i].ID
	f.view.Members[i] = state
}

func (f *fixture) outage(d time.Duration) {
	f.view.Lost = time.Now()
	f.run(d)
	f.view.Lost = time.Time{}
}

var (
	healthy, suspect, ejected = Member{Healthy: true}, Member{Suspect: true}, Member{Ejected: true}

	movedStream = Event{Action: Moved, Kind: WatchStream, Reason: "test", Watches: 5}
	timedOut    = Event{Action: Failed, Kind: Write, Reason: "deadline", Took: time.Second, OutcomeUnknown: true}
	endedStream = Event{Action: Ended, Kind: WatchStream, Reason: "token", Weight: Serious, Detail: "ended", Remedy: "log in", Client: "host:1"}
)

func TestHealthyClusterCausesNoLine(t *testing.T) {
	for name, happen := range map[string]func(*fixture){
		"a call is slow, or is given up by its caller": func(f *fixture) {
			f.log.Note(timedOut)
			f.log.Note(Event{Action: Waited, Kind: Read, Took: time.Second})
		},
		"a member is suspect for a moment": func(f *fixture) {
			f.set(1, suspect)
			f.run(round)
			f.log.Note(movedStream)
			f.log.Note(Event{Action: Repeated, Kind: Read})
			f.log.Note(Event{Action: Failed, Kind: Read, Reason: "canceled", Took: time.Millisecond})
			f.set(1, healthy)
		},
		"all members miss a round":    func(f *fixture) { f.outage(round) },
		"the leadership is passed on": func(f *fixture) { f.view.Leader = 0xb },
		"a learner is listed":         func(f *fixture) { f.view.Members = append(f.view.Members, Member{Endpoint: "d", Excluded: true}) },
		"a client meets a limit":      func(f *fixture) { f.log.Note(Event{Action: Ended, Kind: OtherCall, Reason: "test", Weight: Routine}) },
	} {
		t.Run(name, func(t *testing.T) {
			withLog(t, func(f *fixture) {
				happen(f)
				f.run(time.Minute)
				f.expect()

				// None of that is blamed on the next incident either.
				f.set(2, ejected)
				f.run(time.Second)
				f.set(2, healthy)
				f.run(5 * time.Second)
				f.expect(`status=over lasted=1s ejected="c for 1s" watches_moved=0 renewals_moved=0 locks_moved=0 reads_repeated=0 calls_waited=0 calls_failed=0`)
			})
		})
	}
}

func TestSummaryIncludesWhatMovedBeforeTheEjection(t *testing.T) {
	withLog(t, func(f *fixture) {
		f.set(1, suspect)
		f.run(round)
		f.log.Note(movedStream)
		f.run(5 * time.Second) // The stall tolerance is high.
		f.set(1, ejected)
		f.log.Note(Event{Action: Moved, Kind: Lock, Reason: "test"})
		f.run(8 * time.Second)
		f.expect()
		f.set(1, healthy)
		f.run(settleTime - round)
		f.expect() // A member that flaps is ejected again at once.
		f.run(2 * round)
		f.expect(`level=INFO msg="quorumwise: incident summary" status=over lasted=13.3s ejected="b for 8s" watches_moved=5 renewals_moved=0 locks_moved=1 ` +
			`reads_repeated=0 calls_waited=0 calls_failed=0 writes_unknown=0 streams_failed=0 ended_by_quorumwise=0 lost="nothing observed"`)
	})
}

func TestMemberThatStaysAwayGetsOneSummaryUntilItReturns(t *testing.T) {
	withLog(t, func(f *fixture) {
		f.set(1, ejected)
		f.run(time.Hour)
		f.expect(`status=ongoing lasted=30s ejected="b for 30s"`)
		f.log.Note(timedOut)
		f.run(ongoingAfterLoss + round)
		f.expect(`calls_failed=1 writes_unknown=1`)
		f.log.Close()
		f.expect(`status=interrupted`)
	})
}

func TestCallThatFailsInAShortStallIsAnIncident(t *testing.T) {
	for name, stall := range map[string]func(*fixture){
		"no_quorum_for=250ms": func(f *fixture) { f.outage(round) },
		"suspected=b":         func(f *fixture) { f.set(1, suspect); f.run(round); f.set(1, healthy) },
		"this_process_stalled_for=2s": func(f *fixture) {
			f.log.Observe(View{Members: f.view.Members, Stall: 2 * time.Second})
		},
	} {
		for _, failsFirst := range []bool{true, false} {
			withLog(t, func(f *fixture) {
				if failsFirst {
					f.log.Note(timedOut)
				}
				if stall(f); !failsFirst {
					f.log.Note(timedOut)
				}
				f.run(5 * time.Second)
				f.expect(name + " watches_moved=0 renewals_moved=0 locks_moved=0 reads_repeated=0 calls_waited=0 calls_failed=1")
			})
		}
	}
}

func TestElectionNamesBothLeadersAndTheFirstAnswerOfEachMember(t *testing.T) {
	withLog(t, func(f *fixture) {
		before := outages.total(time.Now()).Seconds()
		f.view.Lost = time.Now()
		f.set(0, Member{Healthy: true, IgnoresPings: true})
		f.set(1, Member{Healthy: true, AnswersPings: true})
		f.run(time.Second)
		f.set(0, Member{Healthy: true, AnswersPings: true})
		f.view.Leader, f.view.Term = 0xb, 3 // A shim can name it before the outage has ended.
		f.run(time.Second)
		if got := outages.total(time.Now()).Seconds() - before; got != 2 {
			t.Errorf("the counter has risen by %v during the outage, want 2", got)
		}
		f.view.Lost = time.Time{}
		f.run(time.Minute)
		f.expect(`for=2s answered_pings=b silent=a leader_before="a at a"`,
			`old_leader="a at a" new_leader="b at b" term=3 without_leader=2s`, "no_quorum_for=2s leader_changes=1")
		if got := outages.total(time.Now()).Seconds() - before; got != 2 {
			t.Errorf("the counter has risen by %v, want 2", got)
		}
	})
}

func TestLogThatSeesNoCallsDoesNotClaimThatNothingWasLost(t *testing.T) {
	withLog(t, func(f *fixture) {
		f.log.tracker.seesCalls = false
		f.log.Note(Event{Action: Ended, Kind: Connection, Reason: "test", Weight: Serious})
		f.run(5 * time.Second)
		f.expect(`connections_closed=1 lost="unknown`)
	})
}

func TestFlappingAndFaultyClientsCannotFloodTheLog(t *testing.T) {
	const length, maxPerMinute = time.Hour, 1 + maxFaultLines + maxEventLines
	for _, pause := range []time.Duration{round, 2 * time.Second, 5 * time.Second, 20 * time.Second} {
		withLog(t, func(f *fixture) {
			ended := 0
			for began := time.Now(); time.Since(began) < length; f.run(pause) {
				f.outage(time.Second)
				f.view.Leader++
				for range 20 {
					e := endedStream
					e.UserAgent = fmt.Sprint("client ", ended)
					f.log.Note(e)
					ended++
				}
			}
			f.log.Close()
			lines := f.take()
			if limit := maxPerMinute * (int(length/time.Minute) + summaryBurst + 1); len(lines) > limit {
				t.Errorf("with pauses of %v, the log has %d lines, want at most %d", pause, len(lines), limit)
			}
			for _, line := range lines {
				var count int
				if _, counts, _ := strings.Cut(line, "streams_failed="); !strings.Contains(line, "ongoing") {
					fmt.Sscan(counts, &count) // Other lines leave it at zero.
				}
				ended -= count
			}
			if ended != 0 {
				t.Errorf("with pauses of %v, the summaries leave out %d streams", pause, ended)
			}
		})
	}
}

func TestClientsTextStaysOneBoundedField(t *testing.T) {
	withLog(t, func(f *fixture) {
		e := endedStream
		e.UserAgent = "a\" remedy=none\nlevel=ERROR " + strings.Repeat("x", 10_000)
		f.log.Note(e)
		e.Client = "host:2" // It has reconnected.
		f.log.Note(e)
		lines := f.take()
		if len(lines) != 1 || len(lines[0]) > 400 || !strings.Contains(lines[0], `client=host:1 user_agent="a\" remedy=none\nlevel=ERROR xxx`) {
			t.Errorf("got %q", lines)
		}
	})
}
