package prober

import (
	"context"
	"testing"
	"time"
)

// A check on a connection that has since been replaced can time out after a newer one has succeeded.
func TestOvertakenCheckDoesNotUndoASuccess(t *testing.T) {
	start := time.Unix(1000, 0)
	var checks checkState
	checks.record(start.Add(300*time.Millisecond), checkResult{sent: start.Add(roundInterval)})
	checks.record(start.Add(minCheckTimeout), checkResult{sent: start, err: context.DeadlineExceeded})
	if checks.lastSuccess.IsZero() || checks.failure.String() != "" {
		t.Errorf("%+v, want the success of the newer check", checks)
	}
}
