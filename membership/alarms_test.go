package membership

import (
	"slices"
	"testing"
)

func TestOnlyTheNamedMemberIsCorrupt(t *testing.T) {
	statusErrors := []string{"etcdserver: no leader", "memberID:3  alarm:CORRUPT ", "memberID:2 alarm:NOSPACE"}
	for member, want := range map[ID]bool{2: false, 3: true} {
		if names, corrupt := alarms(statusErrors, member); corrupt != want || !slices.Equal(names, []string{"NOSPACE", "CORRUPT"}) {
			t.Errorf("member %v: alarms %v, corrupt %v; want both alarms, corrupt %v", member, names, corrupt, want)
		}
	}
}
