package memberjob

import "testing"

func TestGuardAppliesOnlyToSeveralMembers(t *testing.T) {
	for _, tt := range []struct {
		known, listed int
		want          bool
	}{{0, 0, false}, {1, 1, false}, {3, 0, true}, {1, 3, true}} {
		g := NewGuard(func() int { return tt.known })
		g.NoteMemberList(tt.listed)
		if got := g.Applies(); got != tt.want {
			t.Errorf("Applies is %t with %d known and %d listed members, want %t", got, tt.known, tt.listed, tt.want)
		}
	}
}
