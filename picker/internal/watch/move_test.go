package watch

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/route"
)

var now = time.Unix(1000, 0)

func TestWhenAReplacementIsOpened(t *testing.T) {
	for name, tt := range map[string]struct {
		current       standing
		sinceOptional time.Duration
		want          move
	}{
		"all is well":              {standing{}, time.Hour, wait},
		"a suspicion":              {standing{advice: route.Hedge}, time.Hour, openOptional},
		"another one soon":         {standing{advice: route.Hedge}, time.Second, wait},
		"an ejection as soon":      {standing{advice: route.Ejected}, time.Second, open},
		"a drain":                  {standing{advice: route.Leave}, time.Second, open},
		"spreading":                {standing{advice: route.Spread}, time.Hour, openOptional},
		"the client does not read": {standing{advice: route.Ejected, backlogged: true}, time.Hour, wait},
		"no progress reply":        {standing{stalled: true}, time.Hour, openOptional},
	} {
		optional := optionalMoves{spreading: now, suspicion: now}
		*optional.latest(tt.current) = now.Add(-tt.sinceOptional)
		if got := planWithout(now, tt.current, optional); got != tt.want {
			t.Errorf("%s: move %d, want %d", name, got, tt.want)
		}
	}
}

func TestSpreadingDoesNotDelayAFailover(t *testing.T) {
	var optional optionalMoves
	*optional.latest(standing{advice: route.Spread}) = now
	if got := planWithout(now, standing{advice: route.Hedge}, optional); got != openOptional {
		t.Errorf("a suspicion just after spreading: move %d, want %d", got, openOptional)
	}
}

func TestRaceBetweenAStreamAndItsReplacement(t *testing.T) {
	on := func(advice route.Advice, since time.Duration) standing {
		return standing{advice: advice, advised: now.Add(-since), complete: true}
	}
	young, old := standing{began: now}, standing{began: now.Add(-time.Hour)}
	for name, tt := range map[string]struct {
		current, next standing
		want          move
	}{
		"the replacement is catching up":          {on(route.Hedge, 0), young, wait},
		"it has caught up":                        {on(route.Hedge, 0), on(route.Stay, 0), promote},
		"the old member recovers first":           {on(route.Stay, 0), young, drop},
		"an optional one takes long":              {on(route.Spread, 0), old, drop},
		"a required one takes long":               {on(route.Ejected, maxEjectedStay-time.Second), old, wait},
		"the old member stays lost":               {on(route.Ejected, maxEjectedStay), old, promote},
		"only the client can log in":              {on(route.Ejected, 0), standing{clientLogin: loginCertain}, promote},
		"the client may have a fixed token":       {on(route.Ejected, 7*time.Second), standing{clientLogin: loginPossible}, wait},
		"or it logs in at another proxy":          {on(route.Ejected, maxStayForToken), standing{clientLogin: loginPossible}, promote},
		"a draining member still serves":          {on(route.Leave, time.Hour), old, wait},
		"both members are ejected":                {on(route.Ejected, 0), on(route.Ejected, 0), open},
		"only that of the replacement is":         {on(route.Stay, 0), on(route.Ejected, 0), drop},
		"each has a watch that the other has not": {standing{}, old, wait},
		"a stall ends before it has opened":       {standing{}, standing{began: now, purpose: forStall}, drop},
		"the connection is replaced meanwhile":    {on(route.Leave, 0), standing{began: now, purpose: forStall}, open},
		"it has a new token":                      {on(route.Stay, 0), standing{began: now, purpose: forToken}, wait},
	} {
		if got := planWith(now, tt.current, tt.next); got != tt.want {
			t.Errorf("%s: move %d, want %d", name, got, tt.want)
		}
	}
}
