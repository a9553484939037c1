package defrag

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func newTestGuard() (*Guard, *strings.Builder) {
	var log strings.Builder
	return NewGuard(slog.New(slog.NewTextHandler(&log, nil)), func() int { return 3 }), &log
}

func TestRefusalsNeitherProlongTheWindowNorAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := newTestGuard()
		for minute := range 11 {
			var isSent bool
			err := g.Do("client", func() bool {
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

func TestOnlyTheFirstSuccessOfConcurrentCallsIsPassedOn(t *testing.T) {
	for otherSucceeds, want := range map[bool]error{true: errRepeated, false: nil} {
		synctest.Test(t, func(t *testing.T) {
			g, log := newTestGuard()
			err := g.Do("client", func() bool {
				if err := g.Do("client", func() bool { return otherSucceeds }); err != nil {
					t.Errorf("the call that ends first got %v", err)
				}
				time.Sleep(2 * repeatWindow) // The member runs one after the other.
				return true
			})
			if !errors.Is(err, want) {
				t.Errorf("after another call whose success is %t, a call got %v, want %v", otherSucceeds, err, want)
			}
			if lines := strings.Count(log.String(), "\n"); lines != 1 {
				t.Errorf("want one line for the one success, got:\n%s", log)
			}
		})
	}
}

func TestWindowOpensAtTheEndOfALongRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newTestGuard()
		runLong := func() bool {
			time.Sleep(2 * repeatWindow)
			return true
		}
		if first, second := g.Do("client", runLong), g.Do("client", runLong); first != nil || !errors.Is(second, errRepeated) {
			t.Errorf("the calls got %v and %v, want a success and the refusal", first, second)
		}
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
