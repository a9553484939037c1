package route

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/rpc"
	"github.com/quorumwise/quorumwise/picker/internal/schedule"
)

func TestReturningMemberRestartsTheWait(t *testing.T) {
	_, complete := clusterOf("H H H", 0)
	for before, want := range map[string]bool{"H H h": true, "H H U": true, "H H D": true, "H H S": false, "H H H": false} {
		_, all := clusterOf(before, 0)
		s := spreading{jitter: time.Second}.observe(ago(time.Hour), all).observe(stepTime, complete)
		if got := s.due.Sub(stepTime) == spreadAfter+time.Second; got != want {
			t.Errorf("after %s: restarted is %v, want %v", before, got, want)
		}
	}
}

func TestWhichStreamsAreSpread(t *testing.T) {
	for _, tt := range []struct {
		name    string
		Kind    rpc.Kind
		choices int
		due     time.Duration
		moves   bool
		next    time.Duration
	}{
		{"placed while a member was missing", rpc.Watch, 2, 0, true, schedule.IdleRefresh},
		{"the member has just returned", rpc.Watch, 2, 20 * time.Second, false, 20 * time.Second},
		{"placed among all members", rpc.Watch, 3, 0, false, schedule.IdleRefresh},
		{"placed later, while a member was suspect", rpc.Watch, 2, -2 * time.Hour, false, schedule.IdleRefresh},
		{"a keepalive stream", rpc.Keepalive, 2, 0, false, schedule.IdleRefresh},
	} {
		c := flying(tt.Kind)
		c.Choices = tt.choices
		wake := schedule.New(stepTime)
		if moves := (spreading{due: stepTime.Add(tt.due)}).concerns(c, 3, &wake); moves != tt.moves || wake.Next.Sub(stepTime) != tt.next {
			t.Errorf("%s: it moves: %t, next step in %v", tt.name, moves, wake.Next.Sub(stepTime))
		}
	}
}
