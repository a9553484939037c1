package habit

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkersCallOnlyInBursts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		pace, began := NewPace(), time.Now()
		pace.Rest()
		calls := make(chan []int)
		go func() {
			var seconds []int
			for pace.AwaitWork(ctx) {
				seconds = append(seconds, int(time.Since(began).Seconds()))
				time.Sleep(1100 * time.Millisecond)
			}
			calls <- seconds
		}()

		pace.RestFor(ctx, 150*time.Second, Bursts{After: time.Minute, For: 2 * time.Second})

		if took := time.Since(began); took != 150*time.Second {
			t.Errorf("RestFor took %v, want 150 s", took)
		}
		cancel()
		if got, want := <-calls, []int{60, 61, 122, 123}; !slices.Equal(got, want) {
			t.Errorf("got calls in the seconds %v, want %v", got, want)
		}
	})
}

func TestNilPaceNeverRests(t *testing.T) {
	var pace *Pace
	if !pace.AwaitWork(t.Context()) {
		t.Error("AwaitWork returned false")
	}
}
