package verdict

import (
	"slices"
	"testing"

	"github.com/quorumwise/quorumwise/e2e/internal/draw"
	"github.com/quorumwise/quorumwise/e2e/internal/habit"
	"github.com/quorumwise/quorumwise/e2e/load"
	"github.com/quorumwise/quorumwise/prober"
)

func TestTruthFollowsTheIncidents(t *testing.T) {
	const hit, other = 1, 2
	for name, c := range map[string]struct {
		kind      draw.Kind
		obstacle  draw.Obstacle
		during    []uint64 // The members that are impaired during the incident.
		after     []uint64
		calmAfter bool
	}{
		"partition":            {kind: draw.Partition, during: []uint64{hit}, calmAfter: true},
		"stall of all":         {kind: draw.StallAll, during: []uint64{hit, other}, calmAfter: true},
		"drain":                {kind: draw.Drain, calmAfter: true},
		"replacement":          {kind: draw.Replacement, after: []uint64{hit}, calmAfter: true},
		"forgotten by a NAT":   {kind: draw.NATForgets},
		"no second connection": {kind: draw.Restart, obstacle: draw.ConnectionsRefused, during: []uint64{hit}},
	} {
		facts := Facts{
			Plan:      draw.Plan{Members: 3, Obstacle: c.obstacle},
			Incidents: []Incident{{Kind: c.kind, Members: []uint64{hit}, Period: habit.Period{From: at(10), To: at(30)}}},
		}
		truth := trial{Facts: facts, play: load.Play{Ended: at(100)}}.truth()
		impaired := func(second float64) []uint64 {
			return slices.DeleteFunc([]uint64{hit, other}, func(m uint64) bool { return truth.ImpairedFor(m, at(second)) == 0 })
		}
		calm := func(second float64) bool { return truth.Calm(habit.Period{From: at(second), To: at(second)}, 0) }
		if during, after := impaired(20), impaired(50); !slices.Equal(during, c.during) || !slices.Equal(after, c.after) {
			t.Errorf("%s: impaired are %v during it and %v after it, want %v and %v", name, during, after, c.during, c.after)
		}
		if !calm(5) || calm(20) || calm(50) != c.calmAfter {
			t.Errorf("%s: calm before, during and after it: %v, %v, %v; want true, false, %v", name, calm(5), calm(20), calm(50), c.calmAfter)
		}
	}
}

func TestOnlyAClientThatNeverConnectsMayWarnOfFailingChecksWithoutAFault(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*draw.Plan)
		justified bool
	}{
		"it never connects":      {func(*draw.Plan) {}, true},
		"it can connect later":   {func(p *draw.Plan) { p.Obstacle = draw.PermissionRevoked }, false},
		"client.New connects it": {func(p *draw.Plan) { p.Entry = draw.New }, false},
		"its login connects it":  {func(p *draw.Plan) { p.Auth = true }, false},
		"its calls connect it":   {func(p *draw.Plan) { p.Habits.Health.Idle = false }, false},
	} {
		plan := draw.Plan{Members: 3, Entry: draw.DialOptions, Obstacle: draw.CertificateExpired}
		plan.Habits.Health.Idle = true
		c.change(&plan)
		if got := slices.Contains(JustifiedWarnings(plan), prober.CauseChecksFail); got != c.justified {
			t.Errorf("%s: the warning is justified: %t, want %t", name, got, c.justified)
		}
	}
}

func TestOnlyAGatewayWhoseCertificateExpiresMayWarnOfThat(t *testing.T) {
	for name, c := range map[string]struct {
		entry     draw.Entry
		obstacle  draw.Obstacle
		justified bool
	}{
		"the gateway's certificate expires": {draw.GRPCGateway, draw.CertificateExpired, true},
		"the relay's certificate expires":   {draw.Gateway, draw.CertificateExpired, true},
		"the library reads no files":        {draw.New, draw.CertificateExpired, false},
		"the certificate stays valid":       {draw.GRPCGateway, draw.NoObstacle, false},
		"connections fail for other causes": {draw.GRPCGateway, draw.ConnectionsRefused, false},
	} {
		plan := draw.Plan{Members: 3, TLS: true, Entry: c.entry, Obstacle: c.obstacle}
		if got := slices.Contains(JustifiedWarnings(plan), "certificate_expiry"); got != c.justified {
			t.Errorf("%s: the warning is justified: %t, want %t", name, got, c.justified)
		}
	}
}
