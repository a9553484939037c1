package defrag

import (
	"testing"
	"time"
)

func TestWindowRefusesForFiveMinutesAfterASuccess(t *testing.T) {
	var w window
	success := time.Unix(1000, 0)
	if w.refuses(success) {
		t.Error("the first Defragment is refused")
	}
	w.noteSuccess(success)
	for after, want := range map[time.Duration]bool{0: true, 5*time.Minute - 1: true, 5 * time.Minute: false} {
		if got := w.refuses(success.Add(after)); got != want {
			t.Errorf("refuses is %t at %v after a success, want %t", got, after, want)
		}
	}
}
