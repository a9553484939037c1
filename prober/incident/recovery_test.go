package incident

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	refusedWrite  = Event{Action: Failed, Kind: Write, Reason: "test", Weight: Serious, UnderAlarm: true}
	unansweredGet = Event{Action: Failed, Kind: Read, Reason: "test", Weight: Serious, Took: time.Second, Endpoint: "b"}
)

func TestLossThatTheChecksDoNotSeeIsOverOnlyAfterALikeSuccess(t *testing.T) {
	for _, tc := range []struct {
		loss         Event
		unlike, like Success
	}{
		{refusedWrite, Success{Kind: Write}, Success{Kind: Write, AddedData: true}},
		{unansweredGet, Success{NeededQuorum: true}, Success{Kind: Read}},
		{unansweredGet, Success{Kind: Read, Took: time.Minute}, Success{Kind: Read}},
	} {
		withLog(t, func(f *fixture) {
			f.log.Note(tc.loss)
			f.log.NoteSuccess(tc.unlike)
			f.run(time.Minute)
			f.expect("status=ongoing")
			f.log.NoteSuccess(tc.like)
			f.expect("status=over")
		})
	}
}

// A NAT forgets all connections. The checks recover after a second, while calls go on timing out on the old connections.
func TestBriefFaultDoesNotExplainACallThatWaitsLongAfterIt(t *testing.T) {
	for _, deadline := range []time.Duration{3 * time.Second, 4 * time.Second, 5 * time.Second, 10 * time.Second} {
		withLog(t, func(f *fixture) {
			loss := unansweredGet
			loss.Took = deadline
			f.set(1, suspect)
			f.run(time.Second)
			f.set(1, healthy)
			f.run(deadline - time.Second)
			f.log.Note(loss)
			f.run(deadline + round)
			if lines := strings.Join(f.take(), "\n"); strings.Contains(lines, "status=over") {
				t.Errorf("with a deadline of %v, the incident is over before the next call has failed: %s", deadline, lines)
			}
			f.log.Note(loss)
			f.log.NoteSuccess(Success{Kind: Read})
			f.run(time.Minute)
			lines := f.take()
			if last := lines[len(lines)-1]; !strings.Contains(last, "status=over") || !strings.Contains(last, "calls_failed=2") {
				t.Errorf("with a deadline of %v, the last line is not the end of both losses: %s", deadline, last)
			}
		})
	}
}

func TestLossThatAFaultExplainsDoesNotDelayTheSummary(t *testing.T) {
	lostWrite := Event{Action: Failed, Kind: Write, Reason: "test", Weight: Serious, Took: 10 * time.Second}
	abandonedWrite := lostWrite
	abandonedWrite.Action = Ended
	for name, happen := range map[string]func(*fixture){
		"the member is still ejected": func(f *fixture) {
			time.Sleep(2 * time.Second) // The checks are rare.
			f.log.Note(lostWrite)
			f.set(1, healthy)
		},
		"the member is still suspect": func(f *fixture) {
			f.set(1, suspect)
			f.run(round)
			time.Sleep(2 * time.Second)
			f.log.Note(lostWrite)
			f.set(1, healthy)
		},
		"the member has just been suspect": func(f *fixture) {
			f.set(1, suspect)
			f.run(2 * time.Second)
			f.set(1, healthy)
			f.run(2 * round)
			f.log.Note(lostWrite)
		},
		"the member has just returned": func(f *fixture) {
			f.set(1, healthy)
			f.run(2 * round)
			f.log.Note(lostWrite)
		},
		"quorumwise ends the call": func(f *fixture) {
			f.set(1, healthy)
			f.run(2 * time.Second)
			f.log.Note(abandonedWrite)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLog(t, func(f *fixture) {
				f.set(1, ejected)
				f.run(5 * time.Second)
				happen(f)
				f.run(settleTime + 2*round)
				f.expect("status=over")
			})
		})
	}
}

// After an election, an application may write no more.
func TestCallThatOutlastsAFaultNeedsNoLikeSuccess(t *testing.T) {
	withLog(t, func(f *fixture) {
		loss := Event{Action: Failed, Kind: Write, Reason: "test", Weight: Serious, Took: 3 * time.Second}
		f.set(1, ejected)
		f.run(time.Second)
		f.set(1, healthy)
		f.run(2 * time.Second)
		f.log.Note(loss)
		f.run(relapseTime + loss.Took + round)
		f.expect("status=ongoing", "status=over")
	})
}

func TestIncidentOfACallerThatGivesUpEndsUnlessThereIsAnAlarm(t *testing.T) {
	withLog(t, func(f *fixture) {
		f.log.Note(unansweredGet)
		f.run(maxUnconfirmed + round)
		f.expect(`calls_failed_at="1 at b"`, "status=over")
		f.log.Note(refusedWrite)
		f.run(time.Hour)
		f.log.Close()
		f.expect("status=ongoing", "status=interrupted")
	})
}

func TestOnlyAnExcludedMemberThatIsExpectedBackKeepsTheIncidentOpen(t *testing.T) {
	withLog(t, func(f *fixture) {
		f.set(1, Member{Excluded: true, ExpectedBack: true})
		f.run(time.Minute)
		f.expect("status=ongoing")
		f.set(1, Member{Excluded: true})
		f.view.Members = append(f.view.Members, Member{Endpoint: "learner", Excluded: true, ExpectedBack: true})
		f.run(5 * time.Second)
		f.expect("status=over")
	})
}

func TestLinesOfOneIncidentShareAnID(t *testing.T) {
	withLog(t, func(f *fixture) {
		for range 2 {
			f.log.Note(endedStream)
			f.log.Logger().Info("during")
			f.run(5 * time.Second)
			f.log.Logger().Info("after")
		}
		ids := regexp.MustCompile(`incident=\w+`).FindAllString(strings.Join(f.take(), "\n"), -1)
		if len(ids) != 6 || ids[0] != ids[1] || ids[1] != ids[2] || ids[2] == ids[3] {
			t.Errorf("got %q, want two IDs three times each", ids)
		}
	})
}

func TestLostLeaseOfAClientWithoutChecksIsOverOnlyAfterASuccess(t *testing.T) {
	withLog(t, func(f *fixture) {
		f.log.Note(Event{Action: Failed, Kind: Lease, Reason: "test", Weight: Serious})
		time.Sleep(time.Minute)
		f.expect("status=ongoing")
		f.log.NoteSuccess(Success{Kind: Read})
		f.expect("status=over")
	})
}

func TestStreamThatIsRefusedAgainAndAgainKeepsNoIncidentOpen(t *testing.T) {
	withLog(t, func(f *fixture) {
		f.log.Note(endedStream)
		for range 100 {
			f.log.Note(Event{Action: Failed, Kind: KeepAliveStream, Reason: "refused"})
			f.run(2 * round)
		}
		f.expect("event=loss", "status=over")
	})
}
