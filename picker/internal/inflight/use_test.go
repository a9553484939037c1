package inflight

import (
	"testing"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
	"github.com/quorumwise/quorumwise/prober"
)

// Without checks, a member that is cut off would seem to work, and its keys would be forgotten.
func TestMemberThatMayDeleteAKeyStaysInUse(t *testing.T) {
	m, now := &Conn{}, time.Now()
	done := NewCall(t.Context(), rpc.Request{Kind: rpc.Lock, Key: rpc.LockKey{Name: "name", Lease: 1}}).Track(m, Placement{Started: now})
	done(balancer.DoneInfo{Err: status.Error(codes.Canceled, "")})
	if use := m.Use(new(schedule.New(now))); use != prober.Quiet {
		t.Errorf("the use is %v after the call was given up", use)
	}
	muchLater := new(schedule.New(now.Add(time.Hour)))
	if m.Locks.ForgetDeleted(now, muchLater); m.Use(muchLater) != prober.Unused {
		t.Error("the member stays in use for ever")
	}
}
