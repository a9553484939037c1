package draw

import (
	"strings"
	"testing"
)

func TestThreeHundredSimulatedSeedsDrawEveryHabit(t *testing.T) {
	var all strings.Builder
	for seed := range uint(300) {
		all.WriteString(Simulated(seed).String())
	}
	for _, words := range []string{
		"STM", "ordering", "at the revision just written", "Lock and Campaign", "pauses for 15 s", "one Put of", "one Get of",
		"Health every", "Health of an idle client", "TokenHeader: token", "TokenHeader: authorization", "half-closed watches",
		"reads after writes", "before `created`", "10100 abandoned streams", "for 22 s",
		"API: gRPC", "API: JSON", "StatedLength: all calls", "a stream per response", "Login: once", "Login: after a refusal",
		"SessionsRequireLeader", "ConnWindow",
		"without a pause", "an overlap of 1ms", "an overlap of 600ms", "repeated after 1ms", "repeated after 300ms",
	} {
		if !strings.Contains(all.String(), words) {
			t.Errorf("no plan has %q", words)
		}
	}
}

func TestHabitsSuitTheEntry(t *testing.T) {
	for seed := range uint(1000) {
		p := Simulated(seed)
		asksGateway := p.Habits.Health.Every > 0 && (p.Entry == Gateway || p.Entry == GRPCGateway)
		stubsLackGateway := p.Habits.Stubs.Exist() && p.Entry != GRPCGateway
		locksAreRelayed := p.Habits.LockRPCs && p.Entry == Gateway
		if asksGateway || stubsLackGateway || locksAreRelayed {
			t.Errorf("seed %d has habits that its entry cannot serve: %v", seed, p)
		}
	}
}
