package servershim

import "testing"

func TestChecksAreSplitOnlyWhereMemberListIsLinearizable(t *testing.T) {
	for version, want := range map[string]bool{"3.4.37": false, "": false, "3.5.0": true, "3.7.4": true, "4.0.0": true} {
		var q quietChecks
		if q.noteVersion(version); q.possible.Load() != want {
			t.Errorf("version %q: got %t", version, !want)
		}
	}
}
