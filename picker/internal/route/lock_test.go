package route

import (
	"testing"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/prober"
)

// Without checks, a member that is cut off would seem to work, and its keys would be forgotten.
func TestMemberThatMayDeleteAKeyStaysInUse(t *testing.T) {
	m, now := &Conn{}, time.Now()
	done := m.track(newCall(t.Context(), request{kind: lock, key: lockKey{"name", 1}}), placement{started: now})
	done(balancer.DoneInfo{Err: status.Error(codes.Canceled, "")})
	if use := m.Use(new(NewSchedule(now))); use != prober.Quiet {
		t.Errorf("the use is %v after the call was given up", use)
	}
	muchLater := new(NewSchedule(now.Add(time.Hour)))
	if m.forgetDeletedKeys(now, muchLater); m.Use(muchLater) != prober.Unused {
		t.Error("the member stays in use for ever")
	}
}
