package prober

import "testing"

func TestEjectionIsWithheldOnlyWhileSlownessExplainsIt(t *testing.T) {
	late, silent, back := Member{State: Unhealthy, AnswersPings: true}, Member{State: Unhealthy, IgnoresPings: true}, Member{State: Healthy}
	var f flaps
	previous := back
	for i, step := range []struct {
		member Member
		isSlow bool
		want   State // That of the line in the default log.
	}{
		{late, false, Unhealthy}, {back, true, Healthy},
		{late, true, ""}, {late, true, ""}, {back, true, ""},
		{late, true, ""}, {late, false, Unhealthy}, {late, false, ""}, {back, false, Healthy},
		{late, true, ""}, {silent, true, Unhealthy}, {back, true, Healthy},
	} {
		var transitions []transition
		if step.member.State != previous.State {
			transitions = []transition{{to: step.member}}
		}
		previous = step.member
		var got State
		for _, logged := range f.damp(transitions, []Member{step.member}, step.isSlow) {
			if !logged.minor {
				got += logged.to.State
			}
		}
		if got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
