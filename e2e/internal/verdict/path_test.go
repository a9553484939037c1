package verdict

import (
	"context"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
)

func TestTheOfficialClientExcusesNoFailedLargeRead(t *testing.T) {
	failed := records{of(habit.LargeReader, failure(habit.ReadBack, 0, 5, context.DeadlineExceeded))}
	facts := seed(draw.New, draw.LargePacketsLost, atLeader, simulated)
	facts.Plan.Virtual = true
	grey := Expectation{Grey: true}
	expect(t, "both fail", Judge(with(played(0, 0), failed, failed), grey, facts), Failed, "a failover was possible")
	expect(t, "only the official client fails", Judge(with(played(0, 0), nil, failed), grey, facts), Passed, "")
}
