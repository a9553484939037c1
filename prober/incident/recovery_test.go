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
