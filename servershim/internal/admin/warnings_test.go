package admin

import (
	"strings"
	"testing"
	"time"
)

func TestSlowDiskIsNamed(t *testing.T) {
	for _, tt := range []struct {
		milliseconds [3]time.Duration
		want         string
	}{
		{[...]time.Duration{200, 2, 3}, "m1"},
		{[...]time.Duration{200, 200, 3}, "m1, m2"},
		{[...]time.Duration{2, 200, 0}, "m2"},
		{[...]time.Duration{200, 150, 180}, ""},
		{[...]time.Duration{200, 0, 0}, ""},
	} {
		members := cluster("hhh")
		for i := range members {
			members[i].Leader, members[i].DiskLatency = 1, tt.milliseconds[i]*time.Millisecond
		}
		markSlowDisks(members)
		slow := filter(members, func(m Member) bool { return m.SlowDisk })
		if Names(slow) != tt.want {
			t.Errorf("%d: %v are slow, want %q", tt.milliseconds, slow, tt.want)
		}
		for _, m := range slow {
			if strings.Contains(m.Warnings[0].Remedy, "--move-slow-leader") != m.IsLeader() {
				t.Errorf("%s: %v", m, m.Warnings)
			}
		}
	}
}
