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

func TestOnlyAProberWithoutCallsYields(t *testing.T) {
	for use, want := range map[Usage]bool{Unused: true, Quiet: true, Busy: false} {
		now := time.Now()
		m := newMachine(now, Config{})
		m.setEndpoints([]Endpoint{{Address: "a"}, {Address: "b"}})
		m.setUse(now, true, func(Endpoint) Usage { return use })
		if got := m.advance(now).yields; got != want {
			t.Errorf("with use %d: %t, want %t", use, got, want)
		}
	}
}
