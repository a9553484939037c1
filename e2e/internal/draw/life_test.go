package draw

import (
	"testing"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func TestThreeHundredSimulatedSeedsDrawEveryLifeEvent(t *testing.T) {
	drawn := map[Life]bool{}
	for seed := range uint(300) {
		life := Simulated(seed).Life
		life.Down, life.DNSDelay = 0, 0
		drawn[life] = true
	}
	wanted := []Life{{}, {Event: AllRestart}, {Event: OneMoves}, {Event: OneMoves, Stranger: true}, {Event: AllMove}}
	for _, options := range []cluster.RestoreOptions{{}, {NewClusterID: true}, {BumpRevision: RevisionBump}, {BumpRevision: RevisionBump, NewClusterID: true}} {
		wanted = append(wanted, Life{Event: Restore, Options: options}, Life{Event: Restore, Options: options, Past: true})
	}
	for _, want := range wanted {
		if !drawn[want] {
			t.Errorf("no seed draws %q", want)
		}
	}
}

func TestClientsCanRecoverFromEveryLifeEvent(t *testing.T) {
	for seed := range uint(1000) {
		p := Simulated(seed)
		moves := p.Life.Event == OneMoves || p.Life.Event == AllMove
		for flaw, found := range map[string]bool{
			"no way to reconnect":           p.Life.Event != NoLifeEvent && p.Obstacle.PreventsConnections(),
			"a move without a name":         moves && p.Topology != cluster.DNS,
			"a stranger without a majority": p.Life.Stranger && (p.Members == 1 || p.Life.Event != OneMoves),
		} {
			if found {
				t.Fatalf("seed %d has %s: %v", seed, flaw, p)
			}
		}
	}
}
