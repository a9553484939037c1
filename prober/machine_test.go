package prober

import (
	"go/build"
	"path"
	"slices"
	"testing"
	"time"
)

func TestPartsDoNotImportEachOther(t *testing.T) {
	parts := []string{"evidence", "health", "identity"}
	for _, part := range parts {
		p, err := build.ImportDir("internal/"+part, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, imported := range p.Imports {
			if slices.Contains(parts, path.Base(imported)) {
				t.Errorf("%s imports %s; pass a value of package finding instead", part, imported)
			}
		}
	}
}

func TestProberYieldsUnlessEveryRoundIsWanted(t *testing.T) {
	for interval, want := range map[time.Duration]bool{20 * time.Second: true, 500 * time.Millisecond: true, 250 * time.Millisecond: false} {
		now := time.Now()
		m := newMachine(now, Config{})
		m.setEndpoints([]Endpoint{{Address: "a"}, {Address: "b"}})
		m.setIntervals(now, true, func(Endpoint) time.Duration { return interval })
		if got := m.advance(now).yields; got != want {
			t.Errorf("with checks every %v: %t, want %t", interval, got, want)
		}
	}
}
