package watch

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/stream/reopen"
)

var now = time.Unix(1000, 0)

func TestWhenAReplacementIsOpened(t *testing.T) {
	for name, tt := range map[string]struct {
		current       attemptStatus
		sinceOptional time.Duration
		want          action
	}{
		"all is well":              {attemptStatus{}, time.Hour, wait},
		"a suspicion":              {attemptStatus{advice: inflight.Hedge}, time.Hour, openOptional},
		"another one soon":         {attemptStatus{advice: inflight.Hedge}, time.Second, wait},
		"an ejection as soon":      {attemptStatus{advice: inflight.Ejected}, time.Second, open},
		"a drain":                  {attemptStatus{advice: inflight.Leave}, time.Second, open},
		"spreading":                {attemptStatus{advice: inflight.Spread}, time.Hour, openOptional},
		"the client does not read": {attemptStatus{advice: inflight.Ejected, backlogged: true}, time.Hour, wait},
		"no progress reply":        {attemptStatus{stalled: true}, time.Hour, openOptional},
	} {
		optional := optionalMoves{spreading: now, suspicion: now}
		*optional.latest(tt.current) = now.Add(-tt.sinceOptional)
		if got := planWithoutReplacement(now, tt.current, optional); got != tt.want {
			t.Errorf("%s: move %d, want %d", name, got, tt.want)
		}
	}
}

func TestSpreadingDoesNotDelayAFailover(t *testing.T) {
	var optional optionalMoves
	*optional.latest(attemptStatus{advice: inflight.Spread}) = now
	if got := planWithoutReplacement(now, attemptStatus{advice: inflight.Hedge}, optional); got != openOptional {
		t.Errorf("a suspicion just after spreading: move %d, want %d", got, openOptional)
	}
}

func TestRaceBetweenAStreamAndItsReplacement(t *testing.T) {
	on := func(advice inflight.Advice, since time.Duration) attemptStatus {
		return attemptStatus{advice: advice, adviceSince: now.Add(-since), complete: true}
	}
	young, old := attemptStatus{began: now}, attemptStatus{began: now.Add(-time.Hour), ejectedStayLimit: maxEjectedStay}
	for name, tt := range map[string]struct {
		current, next attemptStatus
		want          action
	}{
		"the replacement is catching up":          {on(inflight.Hedge, 0), young, wait},
		"it has caught up":                        {on(inflight.Hedge, 0), on(inflight.Stay, 0), promote},
		"the old member recovers first":           {on(inflight.Stay, 0), young, drop},
		"spreading has chosen a suspect member":   {on(inflight.Hedge, 0), attemptStatus{began: now.Add(-time.Second), advice: inflight.Hedge}, drop},
		"the member of a hedge misses a check":    {on(inflight.Hedge, 0), attemptStatus{began: now, advice: inflight.Hedge}, wait},
		"or that of a move for a stall":           {on(inflight.Hedge, 0), attemptStatus{began: now.Add(-time.Second), advice: inflight.Hedge, purpose: forStall}, wait},
		"a required one is on a suspect member":   {on(inflight.Ejected, 0), attemptStatus{advice: inflight.Hedge, ejectedStayLimit: maxEjectedStay}, wait},
		"an optional one takes long":              {on(inflight.Spread, 0), old, drop},
		"a required one takes long":               {on(inflight.Ejected, maxEjectedStay-time.Second), old, wait},
		"the old member stays lost":               {on(inflight.Ejected, maxEjectedStay), old, promote},
		"only the client can log in":              {on(inflight.Ejected, 0), attemptStatus{ejectedStayLimit: 0}, promote},
		"the client may have a fixed token":       {on(inflight.Ejected, 7*time.Second), attemptStatus{ejectedStayLimit: reopen.MediumStay}, wait},
		"or it logs in at another proxy":          {on(inflight.Ejected, reopen.MediumStay), attemptStatus{ejectedStayLimit: reopen.MediumStay}, promote},
		"a draining member still serves":          {on(inflight.Leave, time.Hour), old, wait},
		"both members are ejected":                {on(inflight.Ejected, 0), on(inflight.Ejected, 0), open},
		"only that of the replacement is":         {on(inflight.Stay, 0), on(inflight.Ejected, 0), drop},
		"each has a watch that the other has not": {attemptStatus{}, old, wait},
		"a stall ends before it has opened":       {attemptStatus{}, attemptStatus{began: now, purpose: forStall}, drop},
		"the connection is replaced meanwhile":    {on(inflight.Leave, 0), attemptStatus{began: now, purpose: forStall}, open},
		"it has a new token":                      {on(inflight.Stay, 0), attemptStatus{began: now, purpose: forToken}, wait},
	} {
		if got := planWithReplacement(now, tt.current, tt.next); got != tt.want {
			t.Errorf("%s: move %d, want %d", name, got, tt.want)
		}
	}
}
