package evidence

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/membership"
)

func TestOnlyTheFieldOfAHeartbeatSaysThatTheMemberAnswers(t *testing.T) {
	for _, report := range []membership.Report{{Reason: "the member answers"}, {Reason: "another text", Answers: true}} {
		var shim shimState
		now := time.Now()
		shim.record(now, Heartbeat{Report: report})
		if got := shim.saysMemberAnswers(now); got != report.Answers {
			t.Errorf("%+v: got %v", report, got)
		}
	}
}
