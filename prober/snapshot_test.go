package prober

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
)

func TestCheckTimeFollowsTheDistance(t *testing.T) {
	probing(t, nil, func(t *testing.T, c *fakemember.Cluster, p *Prober) {
		for _, delay := range []time.Duration{30 * time.Millisecond, 70 * time.Millisecond} {
			c.Set(func() {
				for _, m := range c.Members {
					m.Away = delay
				}
			})
			time.Sleep(10 * time.Second)
			if s, _ := p.Snapshot(); (s.CheckTime - delay).Abs() > delay/4 {
				t.Errorf("CheckTime is %v, want about %v", s.CheckTime, delay)
			}
		}
	})
}

func TestCheckTimeIgnoresJitter(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ shown, measured, want time.Duration }{
		{0, 2 * ms, 2 * ms},
		{2 * ms, 11 * ms, 2 * ms},
		{2 * ms, 12 * ms, 12 * ms},
		{400 * ms, 301 * ms, 400 * ms},
		{400 * ms, 300 * ms, 300 * ms},
	} {
		if got := steadied(tt.shown, tt.measured); got != tt.want {
			t.Errorf("after %v, a measurement of %v shows as %v, want %v", tt.shown, tt.measured, got, tt.want)
		}
	}
}
