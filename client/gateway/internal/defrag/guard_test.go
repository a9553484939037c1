package defrag

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// longRun is how long a large database takes.
const longRun = 2 * repeatWindow

func newTestGuard() (*Guard, *strings.Builder) {
	var log strings.Builder
	return NewGuard(slog.New(slog.NewTextHandler(&log, nil)), func() int { return 3 }), &log
}

func succeed() bool { return true }

// startLongRun returns when a Defragment is in flight that ends after longRun.
func startLongRun(ctx context.Context, g *Guard, succeeds bool) {
	go g.Do(ctx, "client", func() bool {
		time.Sleep(longRun)
		return succeeds
	})
	synctest.Wait()
}

func TestRefusalsNeitherProlongTheWindowNorAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := newTestGuard()
		for minute := range 11 {
			var isSent bool
			err := g.Do(t.Context(), "client", func() bool {
				isSent = true
				return true
			})
			if want := minute%5 == 0; isSent != want || errors.Is(err, errRepeated) == want {
				t.Errorf("in minute %d, sent is %t with the error %v, want %t", minute, isSent, err, want)
			}
			time.Sleep(time.Minute)
		}
		if lines := strings.Count(log.String(), "\n"); lines != 3 {
			t.Errorf("want one line for each of the three successes, got:\n%s", log)
		}
	})
}

func TestConcurrentCallIsRefusedOnlyIfTheFirstSucceeds(t *testing.T) {
	for firstSucceeds, want := range map[bool]error{true: errRepeated, false: nil} {
		synctest.Test(t, func(t *testing.T) {
			g, log := newTestGuard()
			startLongRun(t.Context(), g, firstSucceeds)
			if err := g.Do(t.Context(), "client", succeed); !errors.Is(err, want) {
				t.Errorf("after a first call whose success is %t, the second got %v, want %v", firstSucceeds, err, want)
			}
			if lines := strings.Count(log.String(), "\n"); lines != 1 {
				t.Errorf("want one line for the one success, got:\n%s", log)
			}
		})
	}
}

func TestWaitingCallEndsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newTestGuard()
		startLongRun(t.Context(), g, true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := g.Do(ctx, "client", succeed); status.Code(err) != codes.DeadlineExceeded {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}
		time.Sleep(longRun)
	})
}

func TestGuardAppliesOnlyToSeveralMembers(t *testing.T) {
	for _, tt := range []struct {
		known, listed int
		want          bool
	}{{0, 0, false}, {1, 1, false}, {3, 0, true}, {1, 3, true}} {
		g := NewGuard(slog.Default(), func() int { return tt.known })
		g.NoteMemberList(tt.listed)
		if got := g.Applies(); got != tt.want {
			t.Errorf("Applies is %t with %d known and %d listed members, want %t", got, tt.known, tt.listed, tt.want)
		}
	}
}
