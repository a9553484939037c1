package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestVersionIsOursAndNotTheEmbeddingPrograms(t *testing.T) {
	program := debug.Module{Path: "example.com/program", Version: "v9.0.0"}
	for want, info := range map[string]*debug.BuildInfo{
		"":       nil,
		"v1.0.0": {Main: debug.Module{Path: module, Version: "v1.0.0"}, Deps: []*debug.Module{&program}},
		"v1.1.0": {Main: program, Deps: []*debug.Module{{Path: module, Version: "v1.1.0"}}},
		"v1.2.0": {Main: program, Deps: []*debug.Module{{Path: module, Version: "v1.1.0", Replace: &debug.Module{Version: "v1.2.0"}}}},
	} {
		if got := recordedVersion(info); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
