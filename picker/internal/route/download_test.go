package route

import (
	"testing"
	"time"

	"github.com/quorumwise/quorumwise/picker/internal/inflight"
	"github.com/quorumwise/quorumwise/picker/internal/rpc"
)

func TestDownloadEndsAfterTheSilenceOfAnEjectedMember(t *testing.T) {
	const second = time.Second
	type change func(*situation, *inflight.CallState)
	for name, tt := range map[string]struct {
		change change
		want   time.Duration
	}{
		"a lost member":                 {func(*situation, *inflight.CallState) {}, 10 * second},
		"a member that still sends":     {func(s *situation, _ *inflight.CallState) { s.lastReceived = ago(second) }, 29 * second},
		"a caller that had paused":      {func(_ *situation, c *inflight.CallState) { c.ReceivingSince = ago(2 * second) }, 28 * second},
		"after an outage":               {func(s *situation, _ *inflight.CallState) { s.leadership.recovered = ago(3 * second) }, 27 * second},
		"in an outage":                  {func(s *situation, _ *inflight.CallState) { s.leadership.lost = ago(second) }, notEnded},
		"a member that is not ejected":  {func(s *situation, _ *inflight.CallState) { s.verdict = vacate }, notEnded},
		"a caller that does not read":   {func(_ *situation, c *inflight.CallState) { c.ReceivingSince = time.Time{} }, notEnded},
		"a caller with a keepalive too": {func(_ *situation, c *inflight.CallState) { c.FailIfSilent = false }, notEnded},
	} {
		s, c := situation{verdict: eject, lastReceived: ago(20 * second)}, flying(rpc.Download)
		c.IsDownloading = true
		c.FailIfSilent = true
		c.ReceivingSince = ago(20 * second)
		tt.change(&s, &c)
		got := notEnded
		if at, ends := s.silentAt(c); ends {
			got = at.Sub(stepTime)
		}
		if got != tt.want {
			t.Errorf("%s: it ends after %v, want %v", name, got, tt.want)
		}
	}
}
